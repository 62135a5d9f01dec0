//! `slotproof replay --worlds` and `--walks`: finds stories under the rules of a server, and replays them.

use std::time::{SystemTime, UNIX_EPOCH};

use slotproof::lab::replay::{Servers, Trial, Trials, replay_walks, replay_worlds};
use slotproof_model::Rules;
use slotproof_model::check::meanings::violation_in_words;
use slotproof_model::check::scenario::{BUILT_IN, Scenario};

use super::{Failure, Replay, write};
use crate::cli::check::text_of;
use crate::cli::out;

/// Returns whether each story that was tried has happened, and at least one was tried.
pub(super) fn run(args: &Replay, all: Vec<Servers>) -> Result<bool, Failure> {
    let scenarios = scenarios(args)?;
    let all: Vec<Option<Servers>> = if args.live { all.into_iter().map(Some).collect() } else { vec![None] };
    let mut good = true;
    for servers in all {
        let trials = trials(args, servers)?;
        let (mark, text, done) = match args.walks {
            Some(walks) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let seed = args.seed.unwrap_or(now.as_secs());
                out::aside(format_args!("{walks} walks under the rules {}, --seed {seed}", trials.rules));
                let walked = replay_walks(&scenarios, &trials, (walks, args.steps.into()), seed, tell)?;
                if walked.trials.len() < walks {
                    out::aside(format_args!(
                        "these worlds gave only {} different walks",
                        walked.trials.len()
                    ));
                }
                out::line(walked.summary());
                ("walks", walked.summary(), walked.trials)
            }
            None => {
                let replayed =
                    replay_worlds(&scenarios, &trials, args.max_states, args.cache.as_deref(), tell)?;
                out::line(format_args!("{}\n{}", replayed.table(), replayed.summary()));
                ("counterexamples", format!("{}\n{}", replayed.summary(), replayed.table()), replayed.trials)
            }
        };
        if let Some(page) = &args.page {
            write(page, &format!("<!-- {mark} {} -->", trials.rules), &text)?;
        }
        good &= !done.iter().any(Trial::differs) && (!args.live || done.iter().any(Trial::is_same));
    }
    Ok(good)
}

fn scenarios(args: &Replay) -> Result<Vec<Scenario>, Failure> {
    let given = args.worlds.clone().filter(|names| !names.is_empty());
    let is_named = given.is_some();
    let names = given.unwrap_or_else(|| BUILT_IN.iter().map(|(name, _)| name.to_string()).collect());
    let mut all = Vec::new();
    for name in names {
        all.push(Scenario::parse(&text_of(&name)?).map_err(|e| format!("{name}: {e}"))?);
    }
    all.retain(|scenario| scenario.name.starts_with(&args.only) && (is_named || !scenario.linearizable));
    if all.is_empty() {
        return Err(format!("the name of no world begins with {:?}", args.only).into());
    }
    Ok(all)
}

fn trials(args: &Replay, servers: Option<Servers>) -> Result<Trials, Failure> {
    let rules = match (servers.as_ref().and_then(Servers::rules), args.rules.clone()) {
        (Some(own), Some(given)) if Rules::named(&own) != Rules::named(&given) => {
            return Err(format!("this server has the rules {own}, and not {given}").into());
        }
        (own, given) => {
            own.or(given).ok_or("name the rules with --rules, or a server with --live --server")?
        }
    };
    if Rules::named(&rules).is_none() {
        return Err(format!("no rules {rules:?}; there are {}", Rules::SETS.join(", ")).into());
    }
    let mut trials = Trials::new(&rules, servers);
    (trials.jobs, trials.attempts) = (args.jobs.min(MAX_JOBS), args.attempts.into());
    trials.keep = Some(args.keep.clone().unwrap_or_else(|| std::env::temp_dir().join("slotproof-stories")));
    Ok(trials)
}

/// The greatest number of clusters that run at the same time.
const MAX_JOBS: usize = 256;

fn tell(trial: &Trial) {
    let verdict = trial.verdict.as_ref().map_or("found".into(), ToString::to_string);
    let earlier: String =
        trial.earlier.iter().map(|verdict| format!(" (an attempt before: {verdict})")).collect();
    let kept = trial.kept.as_ref().map_or(String::new(), |file| format!(" [{}]", file.display()));
    out::aside(format_args!(
        "{}, {}, {} steps: {verdict}{earlier}{kept}",
        trial.world,
        violation_in_words(&trial.title),
        trial.steps
    ));
}
