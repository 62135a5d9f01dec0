//! The macro that turns the list of `fields.rs` into [`NodeState`](super::NodeState), and into all
//! code that has to name each field.

/// Copies one field into an older copy of the state. The slot table is left to `follow_owners`,
/// which visits only the slots that differ.
macro_rules! copy_field {
    (owners, $to:ident, $from:ident) => {};
    ($field:ident, $to:ident, $from:ident) => {
        Clone::clone_from(&mut $to.$field, &$from.$field)
    };
}

/// Returns a field after nodes have changed places: as its type says, or unchanged.
#[cfg(feature = "check")]
macro_rules! renamed_field {
    ($value:expr, $by:ident) => {
        super::value::Renamed::renamed(&$value, $by)
    };
    ($value:expr, $by:ident, kept) => {
        Clone::clone(&$value)
    };
}

macro_rules! node_state {
    (
        new($me:ident, $config:ident);
        released { $($(#[$doc:meta])* $field:ident: $type:ty = $first:expr $(=> $how:ident)?;)* }
        added {
            $($(#[$added_doc:meta])* $added:ident: $added_type:ty, since $since:literal $(=> $added_how:ident)?;)*
        }
        unstored { $($(#[$unstored_doc:meta])* $unstored:ident: $unstored_type:ty $(=> $unstored_how:ident)?;)* }
    ) => {
        /// Everything a node knows of its cluster.
        #[derive(Debug, PartialEq, Eq, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        #[cfg_attr(feature = "serde", serde(try_from = "RawState"))]
        pub struct NodeState {
            $($(#[$doc])* pub(crate) $field: $type,)*
            $($(#[$added_doc])* pub(crate) $added: $added_type,)*
            $(
                $(#[$unstored_doc])*
                #[cfg_attr(feature = "serde", serde(skip))]
                pub(crate) $unstored: $unstored_type,
            )*
        }

        impl Clone for NodeState {
            fn clone(&self) -> Self {
                Self {
                    $($field: Clone::clone(&self.$field),)*
                    $($added: Clone::clone(&self.$added),)*
                    $($unstored: Clone::clone(&self.$unstored),)*
                }
            }

            /// Needs no new allocations. A replay does this at each step.
            fn clone_from(&mut self, from: &Self) {
                self.follow_owners(from);
                $(copy_field!($field, self, from);)*
                $(copy_field!($added, self, from);)*
                $(copy_field!($unstored, self, from);)*
            }
        }

        impl NodeState {
            /// A new node: a master named `me` that knows no other node (`clusterInit` without a
            /// nodes.conf; the shell saves it with fsync at once).
            pub fn new($me: NodeId, $config: &crate::config::Config) -> Self {
                Self {
                    $($field: $first,)*
                    $($added: Default::default(),)*
                    $($unstored: Default::default(),)*
                }
            }

            /// Returns the fields of the group `added`, in their order.
            pub(crate) fn added_fields(&self) -> impl Iterator<Item = super::value::Added<'_>> {
                [$(super::value::Added {
                    #[cfg(feature = "check")]
                    name: stringify!($added),
                    since: $since,
                    value: (self.$added != <$added_type>::default()).then_some(&self.$added as _),
                }),*]
                .into_iter()
            }

            /// Returns this state after nodes have changed places.
            #[cfg(feature = "check")]
            pub(crate) fn renamed(&self, by: &dyn super::value::Renaming) -> Self {
                let mut state = Self {
                    $($field: renamed_field!(self.$field, by $(, $how)?),)*
                    $($added: renamed_field!(self.$added, by $(, $added_how)?),)*
                    $($unstored: renamed_field!(self.$unstored, by $(, $unstored_how)?),)*
                };
                state.rebuild_owners();
                state.rebuild_digest();
                state
            }
        }

        /// A state as it was read, before it is checked.
        #[cfg(feature = "serde")]
        #[derive(serde::Deserialize)]
        pub(super) struct RawState {
            $($field: $type,)*
            $(#[serde(default)] $added: $added_type,)*
        }

        #[cfg(feature = "serde")]
        impl RawState {
            /// The number of stored fields in the current format.
            pub(super) const FIELDS: usize = [$(stringify!($field),)* $(stringify!($added),)*].len();

            /// Reads the fields that a format of traces has, in their order.
            pub(super) fn read<'de, A: serde::de::SeqAccess<'de>, const FORMAT: u32>(
                mut fields: A,
            ) -> Result<Self, A::Error> {
                Ok(Self {
                    $($field: super::raw::next_field(&mut fields)?,)*
                    $($added: match $since <= FORMAT {
                        true => super::raw::next_field(&mut fields)?,
                        false => Default::default(),
                    },)*
                })
            }

            pub(super) fn unchecked(self) -> NodeState {
                NodeState {
                    $($field: self.$field,)*
                    $($added: self.$added,)*
                    $($unstored: Default::default(),)*
                }
            }
        }
    };
}
