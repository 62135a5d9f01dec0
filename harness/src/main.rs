//! The `slotproof` command-line tool.

mod cli;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use slotproof_node::memory::Counting;

/// Counts allocated memory, because `slotproof node` has to observe `maxmemory`.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// A Redis Cluster whose protocol is model-checked.
#[derive(Parser, Debug)]
#[command(version = env!("SLOTPROOF_VERSION"), about)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Audit(cli::audit::Audit),
    Bench(cli::bench::Bench),
    Check(cli::check::Check),
    Cluster(cli::cluster::Cluster),
    Completions(cli::shell::Completions),
    Conform(cli::conform::Conform),
    /// Show everything in one run: check the protocol, move slots of a real cluster under load, and
    /// replay its traces through the model.
    Demo(cli::demo::Demo),
    Explain(cli::explain::Explain),
    Explore(cli::explore::Explore),
    Man(cli::shell::Man),
    Replay(cli::replay::Replay),
    Plan(cli::plan::Plan),
    Prove(cli::prove::Prove),
    Simulate(cli::simulate::Simulate),
    Torture(cli::torture::Torture),
    /// Run a server. It takes the arguments of redis-server.
    #[command(disable_help_flag = true)]
    Node {
        /// A configuration file, and options such as `--port 7000`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Run a node of a live replay, with the rules and the seeded fault that its world gives it.
    #[command(hide = true)]
    VariantNode {
        variant: slotproof::lab::replay::Variant,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
}

fn main() -> ExitCode {
    cli::passwords::hide();
    let exit = match parse().command {
        Command::Audit(args) => cli::audit::run(&args),
        Command::Bench(args) => cli::bench::run(&args),
        Command::Check(args) => cli::check::run(&args),
        Command::Cluster(args) => cli::cluster::run(&args),
        Command::Completions(args) => cli::shell::completions(&args, tool()),
        Command::Conform(args) => cli::conform::run(&args),
        Command::Demo(args) => cli::demo::run(&args),
        Command::Explain(args) => cli::explain::run(&args),
        Command::Explore(args) => cli::explore::run(&args),
        Command::Man(args) => cli::shell::man(&args, tool()),
        Command::Replay(args) => cli::replay::run(&args),
        Command::Plan(args) => cli::plan::run(&args),
        Command::Prove(args) => cli::prove::run(&args),
        Command::Simulate(args) => cli::simulate::run(&args),
        Command::Torture(args) => cli::torture::run(&args),
        Command::Node { args } => return slotproof_node::run(&args),
        Command::VariantNode { variant, args } => return variant.run(&args),
    };
    exit.into()
}

/// Returns the definition of the command line, with its whole help.
fn tool() -> clap::Command {
    cli::help::complete(Cli::command(), None)
}

/// Reads the command line. After a mistake or a request for help, it ends the process.
fn parse() -> Cli {
    let columns = terminal_size::terminal_size().map(|(width, _)| width.0.into());
    let mut tool = cli::help::complete(Cli::command(), columns);
    let arguments = match cli::entry::arguments() {
        Ok(arguments) => arguments,
        Err(why) => tool.error(clap::error::ErrorKind::InvalidValue, why).exit(),
    };
    let parsed = tool.try_get_matches_from_mut(arguments).and_then(|it| Cli::from_arg_matches(&it));
    parsed.unwrap_or_else(|error| {
        let typed = Vec::from_iter(
            slotproof_node::process_list::arguments()
                .iter()
                .skip(1)
                .map(|it| it.to_string_lossy().into_owned()),
        );
        let advice = match error.use_stderr() {
            true => cli::slips::advice(&tool, &typed),
            false => cli::slips::host_as_help(&typed),
        };
        let Some(advice) = advice else { error.exit() };
        cli::out::mistake(advice);
        std::process::exit(cli::exit::Exit::Mistake as i32)
    })
}
