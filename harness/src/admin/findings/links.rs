//! Examines the link of each replica to its master.

use slotproof_model::NodeId;

use super::{Finding, Findings, Kind};
use crate::admin::manager::Survey;
use crate::admin::observe::{Link, Reading};

/// Judges the readings, and repeats the login of each replica at its master. The detail of a finding says
/// why that login fails.
pub(crate) fn examine(survey: &mut Survey, found: &mut Findings) {
    for (replica, master) in Vec::from_iter(survey.members.iter().filter_map(|it| Some((it.id, it.master?))))
    {
        let refusal = survey.refused_login(replica, master);
        let broken =
            survey.reading(&replica).and_then(|it| broken(survey, [replica, master], it, refusal.clone()));
        match (broken, refusal) {
            (Some(finding), _) => found.all.push(finding),
            (None, Some(why)) => {
                let text = format!("the replica {} cannot connect again: {why}", survey.called(&replica));
                found.note(Kind::RefusedLogin, &[replica], text).detail = Some(why);
            }
            (None, None) => {}
        }
    }
}

/// Returns a finding if the reading of a replica shows that its link is not up. `refusal` says why its
/// master refuses its login, if that is known.
pub(crate) fn broken(
    survey: &Survey,
    [replica, master]: [NodeId; 2],
    reading: &Reading,
    refusal: Option<String>,
) -> Option<Finding> {
    let (kind, state) = match reading.link()? {
        Link::Up => return None,
        Link::Copying => (Kind::Copying, "is still copying the data of its master".into()),
        Link::Down => {
            let since = reading.unlinked_seconds().filter(|seconds| *seconds < u64::MAX);
            let since = since.map_or(String::new(), |seconds| format!(", lost {seconds} s ago"));
            (
                Kind::ReplicaWithoutLink,
                format!("is not in sync with its master (master_link_status:down{since})"),
            )
        }
    };
    let cause = refusal.as_ref().map_or(String::new(), |why| format!(": {why}"));
    let text =
        format!("the replica {} of {} {state}{cause}", survey.called(&replica), survey.called(&master));
    Some(Finding { detail: refusal, ..Finding::new(kind, &[replica], text) })
}
