//! A relay that gives each connection to a node the round trip of a network.

use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::lab::proxy::{Proxy, Unit, cut, dial};

/// The greatest number of pieces that are under way in one direction of a connection.
const MAX_PIECES: usize = 256;
/// About how much later than asked the system wakes a thread, with the time to pass a piece on.
const OVERSLEEP: Duration = Duration::from_micros(100);

/// Lets a proxy forward to this port, with half of the round trip in each direction.
pub(super) fn serve(proxy: Proxy, port: u16, round_trip: Duration) -> Proxy {
    let delay = (round_trip / 2).saturating_sub(OVERSLEEP);
    proxy.serve(move |near| {
        // The client sees a closed connection if the node does not answer.
        let _ =
            dial(port).and_then(|far| forward(&near, &far, delay).and_then(|()| forward(&far, &near, delay)));
    })
}

/// Delays each piece by itself, so that a stream of them loses no speed.
fn forward(from: &TcpStream, to: &TcpStream, delay: Duration) -> io::Result<()> {
    let (from, mut to) = (from.try_clone()?, to.try_clone()?);
    let (sender, pieces) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_PIECES);
    std::thread::Builder::new().spawn(move || {
        Unit::Bytes.each(from, |bytes| {
            sender.send((Instant::now() + delay, bytes.to_vec())).map_err(io::Error::other)
        })
    })?;
    std::thread::Builder::new().spawn(move || {
        let _ = pieces.iter().try_for_each(|(due, bytes)| {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        cut(&to);
    })?;
    Ok(())
}
