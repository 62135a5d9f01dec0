//! `slotproof explore`: serves a world as web pages to a browser on this machine.

use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};

use clap::Args;
use slotproof::report::browse::Browser;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::World;
use tiny_http::{Header, Response, Server};

use super::check::text_of;
use super::exit::Exit;
use super::out;

/// Walk through the states of a world in a browser. Each page shows a state, the steps that led to
/// it, and every step that can follow.
#[derive(Args, Debug)]
pub(crate) struct Explore {
    /// The name of a built-in world, or a file.
    #[arg(value_name = "WORLD")]
    scenario: String,
    /// Use these rules of the protocol, such as valkey_9_1 or hardened, instead of those that the world
    /// names.
    #[arg(long, value_name = "NAME")]
    rules: Option<String>,
    /// The port of this machine on which the pages are served. By default a free port is chosen.
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Serve the Explorer of Stateright instead, the library on which the worlds are built.
    #[arg(long)]
    stateright: bool,
}

pub(crate) fn run(args: &Explore) -> Exit {
    match serve(args) {
        Ok(()) => Exit::Success,
        Err(e) => {
            out::mistake(e);
            Exit::Mistake
        }
    }
}

fn serve(args: &Explore) -> Result<(), ScenarioError> {
    let mut scenario = Scenario::parse(&text_of(&args.scenario)?)
        .map_err(|ScenarioError(why)| ScenarioError(format!("{}: {why}", args.scenario)))?;
    if let Some(rules) = &args.rules {
        scenario.rules.clone_from(rules);
        scenario.rules_of(None)?;
    }
    let no_port = |e: &dyn Display| ScenarioError(format!("port {} of this machine: {e}", args.port));
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
    if args.stateright {
        let Err(e) = World::new(scenario)?.serve_stateright(address, announce);
        return Err(no_port(&e));
    }
    let server = Server::http(address).map_err(|e| no_port(&e))?;
    out::aside("Searching for violations ...");
    let browser = Browser::new(scenario)?;
    announce(server.server_addr());
    let html = Header::from_bytes("Content-Type", "text/html; charset=utf-8");
    for request in server.incoming_requests() {
        let (status, text) = match browser.page(request.url()) {
            Some(page) => (200, page),
            None => (404, "There is no such state. <a href=\"/\">To the start</a>".to_string()),
        };
        let mut response = Response::from_string(text).with_status_code(status);
        if let Ok(html) = &html {
            response.add_header(html.clone());
        }
        // An error means that the browser has closed the connection, which does no harm.
        let _ = request.respond(response);
    }
    Ok(())
}

fn announce(address: impl Display) {
    out::line(format_args!("Open http://{address}/ in a browser. Ctrl-C ends it."));
}
