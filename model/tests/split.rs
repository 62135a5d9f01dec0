//! What the worlds of the split do not judge: the replies to clients, limits, and progress of a founder.

use slotproof_model::split::{
    Call, Message, Migration, Record, Request, Role, Route, Shard, Split, Steering,
};

/// Shard `a` with these keys and peers.
struct Host(&'static [u32], &'static [char]);

impl Shard<char, u32> for Host {
    fn has(&self, key: &u32) -> bool {
        self.0.contains(key)
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn has_room(&self) -> bool {
        true
    }

    fn peers(&self) -> &[char] {
        self.1
    }
}

fn split(role: Option<Role<char>>, owner: char, mark: Option<char>) -> Split<char, u32> {
    Split::new('a', Record { role, ..Record::default() }, Steering { owner: Some(owner), mark })
}

fn route(split: &Split<char, u32>, keys: &[u32], is_asking: bool, has_asked_guest: bool) -> Route<char, u32> {
    split.route(Request { keys, is_asking, has_asked_guest }, &Host(&[1], &['b']))
}

#[test]
fn a_request_for_keys_at_both_shards_gets_tryagain() {
    let guest = split(Some(Role::Guest('b')), 'a', Some('b'));
    let routes = [&[1][..], &[2, 3], &[1, 2]].map(|keys| route(&guest, keys, false, false));
    assert_eq!(routes, [Route::Serve, Route::Ask('b'), Route::TryAgain]);

    let mut home = split(Some(Role::Home('b')), 'b', Some('b'));
    assert_eq!(route(&home, &[1, 2, 3], true, false), Route::Question('b', vec![2, 3]));
    _ = home.receive('b', &Message::Lacks { keys: vec![2], sent: 0 }, &Host(&[1], &['b']));
    let routes = [&[1, 2][..], &[3], &[1, 3], &[2, 3]].map(|keys| route(&home, keys, true, true));
    assert_eq!(routes, [Route::Serve, Route::Ask('b'), Route::TryAgain, Route::TryAgain]);
}

#[test]
fn a_shard_without_a_role_serves_no_stray_key() {
    let importer = split(None, 'b', Some('b'));
    assert_eq!(route(&importer, &[1], false, false), Route::Moved(Some('b')));
    assert_eq!(route(&importer, &[1], true, false), Route::WantHome);
    assert_eq!(route(&split(None, 'a', Some('b')), &[1], false, false), Route::Ask('b'));
}

#[test]
fn migrate_freezes_each_key_that_exists_once() {
    let (mut guest, host) = (split(Some(Role::Guest('b')), 'a', Some('b')), Host(&[1, 2, 3], &['b']));
    assert_eq!(guest.migrate('b', &[9], &host), Migration::NoKey);
    assert_eq!(guest.migrate('b', &[3, 9, 1, 3], &host), Migration::Sent);
    assert_eq!(guest.unanswered('b'), Some(Message::Call { number: 1, call: Call::Keys(vec![1, 3]) }));
    assert_eq!([1, 2, 3].map(|key| guest.is_frozen(&key)), [true, false, true]);
    assert_eq!(guest.migrate('b', &[2], &host), Migration::Wait);
}

#[test]
fn a_home_forgets_old_answers_of_its_guest() {
    let (mut home, host) = (split(Some(Role::Home('b')), 'a', None), Host(&[1], &['b']));
    for key in 2..10_000 {
        _ = home.receive('b', &Message::Lacks { keys: vec![key], sent: 0 }, &host);
        assert_eq!(route(&home, &[key], false, true), Route::Serve);
    }
    assert_eq!(route(&home, &[2], false, false), Route::Question('b', vec![2]));
}

#[test]
fn only_the_loss_of_the_peer_loses_data() {
    let mut home = split(Some(Role::Home('b')), 'a', None);
    assert_eq!((home.forget('c'), home.record().role), (false, Some(Role::Home('b'))));
    assert_eq!((home.forget('b'), home.record().role), (true, Some(Role::Sole)));
}

#[test]
fn a_founder_goes_on_when_it_forgets_a_silent_shard() {
    let answer = |founder: &mut Split<char, u32>, host: &Host| {
        founder.advance(host);
        let Some(Message::Inquiry { number }) = founder.unanswered('b') else { panic!("{founder:?}") };
        _ = founder.receive('b', &Message::Vacant { number, sent: 0, peers: vec!['a'] }, host);
        founder.record().role
    };
    let mut founder = split(None, 'a', None);
    assert_eq!(answer(&mut founder, &Host(&[], &['b', 'c'])), None);
    founder.forget('c');
    assert_eq!([(); 2].map(|()| answer(&mut founder, &Host(&[], &['b']))), [None, Some(Role::Sole)]);
}

#[test]
fn a_lone_shard_founds_at_once() {
    let mut founder = split(None, 'a', None);
    founder.advance(&Host(&[], &[]));
    assert_eq!(founder.record().role, Some(Role::Sole));
}
