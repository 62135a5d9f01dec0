//! `slotproof explore`: serves a world as web pages to a browser on this machine.

use std::process::ExitCode;

use clap::Args;
use slotproof::report::browse::Browser;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use tiny_http::{Header, Response, Server};

use super::check::text_of;
use super::out;

/// Walk through the states of a world in a browser. Each page shows a state, the steps that led to
/// it, and every step that can follow.
#[derive(Args, Debug)]
pub(crate) struct Explore {
    /// The name of a built-in scenario, or a file.
    scenario: String,
    /// Use these rules of the protocol, redis_7_0 or hardened, instead of those that the scenario
    /// names.
    #[arg(long, value_name = "NAME")]
    rules: Option<String>,
    /// The port of this machine on which the pages are served. By default a free port is chosen.
    #[arg(long, default_value_t = 0)]
    port: u16,
}

pub(crate) fn run(args: &Explore) -> ExitCode {
    match serve(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            out::mistake(e);
            ExitCode::from(2)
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
    let server = Server::http(("127.0.0.1", args.port))
        .map_err(|e| ScenarioError(format!("port {} of this machine: {e}", args.port)))?;
    out::aside("Searching for violations ...");
    let browser = Browser::new(scenario)?;
    out::line(format_args!("Open http://{}/ in a browser. Ctrl-C ends it.", server.server_addr()));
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
