//! The frames with which a node proves on the bus that it has a password, without sending it.
//!
//! The node that has accepted a connection sends a challenge. The other one answers with an HMAC of it
//! for each of its keys, and hears whether one was right. So a node shows a proof only to an address that
//! it has dialled, and a stranger gets nothing against which it could try passwords.
//!
//! These frames have the length of a header and a version of their own. Redis, Valkey and earlier
//! releases drop such a frame in silence. The core never sees them, so they are in no trace.

use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use slotproof_model::{NodeId, wire};

use crate::acl::equal;

/// How many keys a node uses at most.
pub(super) const MAX_KEYS: usize = 16;
/// The bytes of a nonce and of an HMAC.
const LEN: usize = 32;
/// The signature, the length, the version, the port and the type. Both numbers are unused on the bus.
const START: [u8; 14] = {
    let [a, b, c, d] = (wire::HEADER_LEN as u32).to_be_bytes();
    [b'R', b'C', b'm', b'b', a, b, c, d, b'S', b'P', 0, 0, b'S', b'P']
};
/// Keeps an HMAC from being valid for any other use of the password.
const PURPOSE: &[u8] = b"slotproof cluster bus 1";

/// A random number that is used for one connection.
pub(super) type Nonce = [u8; LEN];
/// The HMACs of a nonce, one for each key.
pub(super) type Proof = Vec<[u8; LEN]>;

/// The content of such a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Exchange {
    Challenge {
        from: NodeId,
        nonce: Nonce,
    },
    Proof(Proof),
    /// Whether the last proof is right. It is sent again when that changes.
    Verdict(bool),
}

impl Exchange {
    /// Whether a frame has this version.
    pub(super) fn is_in(frame: &[u8]) -> bool {
        frame.starts_with(&START)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut frame = START.to_vec();
        match self {
            Self::Challenge { from, nonce } => frame.extend([b"C", &nonce[..], from.as_bytes()].concat()),
            Self::Proof(macs) => frame.extend([&[b'P', macs.len() as u8], macs.as_flattened()].concat()),
            Self::Verdict(is_right) => frame.extend([b'V', u8::from(*is_right)]),
        }
        frame.resize(wire::HEADER_LEN, 0);
        frame
    }

    /// Returns `None` for a frame that this release does not understand.
    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        match frame.strip_prefix(&START)? {
            [b'C', rest @ ..] => {
                let (nonce, rest) = rest.split_first_chunk()?;
                Some(Self::Challenge { from: NodeId::parse(rest.get(..40)?).ok()?, nonce: *nonce })
            }
            [b'P', count, rest @ ..] => {
                Some(Self::Proof(rest.as_chunks().0.get(..usize::from(*count).min(MAX_KEYS))?.to_vec()))
            }
            [b'V', is_right, ..] => Some(Self::Verdict(*is_right == 1)),
            _ => None,
        }
    }
}

/// Returns `None` if the system has no random numbers.
pub(super) fn new_nonce() -> Option<Nonce> {
    let mut nonce = [0; LEN];
    SystemRandom::new().fill(&mut nonce).ok().map(|()| nonce)
}

pub(super) fn prove(keys: &[Vec<u8>], nonce: &Nonce) -> Proof {
    let text = [PURPOSE, nonce].concat();
    let mac =
        |key: &Vec<u8>| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), &text).as_ref().try_into().ok();
    keys.iter().filter_map(mac).collect()
}

/// Whether the sender of a proof has one of these keys.
pub(super) fn verify(keys: &[Vec<u8>], nonce: &Nonce, proof: &Proof) -> bool {
    prove(keys, nonce).iter().any(|own| proof.iter().any(|given| equal(own, given)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_needs_a_common_key_and_holds_for_one_nonce() {
        let [a, b, c] = [b"a", b"b", b"c"].map(|key| key.to_vec());
        let [nonce, other] = [(); 2].map(|()| new_nonce().unwrap());
        let proof = prove(&[a, b.clone()], &nonce);
        assert!(verify(&[c.clone(), b.clone()], &nonce, &proof));
        assert!(!verify(&[c], &nonce, &proof) && !verify(&[b], &other, &proof));
        assert!(!verify(&[], &nonce, &Proof::new()));
    }

    #[test]
    fn earlier_releases_drop_each_frame_in_silence() {
        let challenge = Exchange::Challenge { from: NodeId::from_seed(1), nonce: [7; LEN] };
        for exchange in [challenge, Exchange::Proof(vec![[9; LEN]; MAX_KEYS]), Exchange::Verdict(true)] {
            let frame = exchange.encode();
            assert_eq!(wire::frame_length(&frame, usize::MAX), Ok(Some(frame.len())));
            assert!(wire::decode(&frame).is_err_and(|e| e.is_silent()));
            assert_eq!(wire::PeerProgram::default().read(&frame), None);
            assert_eq!(Exchange::decode(&frame), Some(exchange));
        }
    }
}
