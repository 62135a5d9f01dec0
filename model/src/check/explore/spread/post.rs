//! The rounds of a shared search. A process that fails says why in its next round, so that all
//! others end with the same reason.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Mesh;

/// The last byte of a parcel says whether it holds data, or the text of an error.
const DATA: u8 = 0;
const ERROR: u8 = 1;

pub(in crate::check::explore) struct Post<'a> {
    mesh: &'a mut dyn Mesh,
    pub(in crate::check::explore) process: usize,
    pub(in crate::check::explore) processes: usize,
    pub(super) bytes_sent: u64,
    pub(super) rounds: u64,
    /// Whether a round has failed. The other processes then take part in no further one.
    has_failed: bool,
}

impl<'a> Post<'a> {
    pub(super) fn new(mesh: &'a mut dyn Mesh) -> Self {
        let (process, processes) = (mesh.process(), mesh.processes());
        Self { mesh, process, processes, bytes_sent: 0, rounds: 0, has_failed: false }
    }

    /// Returns an empty parcel for each process.
    pub(super) fn parcels(&self) -> Vec<Vec<u8>> {
        vec![Vec::new(); self.processes]
    }

    /// Sends one parcel to each process, and returns one from each.
    pub(super) fn exchange(&mut self, mut parcels: Vec<Vec<u8>>) -> io::Result<Vec<Vec<u8>>> {
        for (to, parcel) in parcels.iter_mut().enumerate() {
            parcel.push(DATA);
            self.bytes_sent += if to == self.process { 0 } else { parcel.len() as u64 };
        }
        self.rounds += 1;
        self.has_failed = true;
        let mut arrived = self.mesh.exchange(parcels)?;
        if arrived.len() != self.processes {
            return Err(io::Error::other("a round has ended without one parcel from each process"));
        }
        for (from, parcel) in arrived.iter_mut().enumerate() {
            if parcel.pop() != Some(DATA) {
                return Err(io::Error::other(format!("process {from}: {}", String::from_utf8_lossy(parcel))));
            }
        }
        self.has_failed = false;
        Ok(arrived)
    }

    /// Sends a value to all processes, and returns the value of each.
    pub(in crate::check::explore) fn gather<T: Serialize + DeserializeOwned>(
        &mut self,
        own: &T,
    ) -> io::Result<Vec<T>> {
        let arrived = self.exchange(vec![to_bytes(own)?; self.processes])?;
        arrived.iter().map(|parcel| from_bytes(parcel)).collect()
    }

    /// Sends one value to each process, and returns one from each.
    pub(super) fn scatter<T: Serialize + DeserializeOwned>(&mut self, values: &[T]) -> io::Result<Vec<T>> {
        let arrived = self.exchange(values.iter().map(to_bytes).collect::<io::Result<_>>()?)?;
        arrived.iter().map(|parcel| from_bytes(parcel)).collect()
    }

    /// Sends an error to the other processes, unless it has come from them.
    pub(in crate::check::explore) fn fail(&mut self, error: &io::Error) {
        if !self.has_failed {
            let parcel = [error.to_string().as_bytes(), &[ERROR]].concat();
            // A process that is lost meanwhile does not replace the first error.
            let _ = self.mesh.exchange(vec![parcel; self.processes]);
        }
    }
}

fn to_bytes(value: &impl Serialize) -> io::Result<Vec<u8>> {
    postcard::to_vec(value).map_err(io::Error::other)
}

fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(io::Error::other)
}
