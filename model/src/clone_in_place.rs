//! Copies a value into an older copy, without new allocations. A replay does this at each step, and
//! a derived `Clone` does not support it.

/// Implements `Clone` with a `clone_from` that calls `clone_from` for each field. The pattern names
/// every field, so the compiler reports a field that is missing here.
macro_rules! clone_in_place {
    ($name:ident { $($field:ident),+ }) => {
        impl Clone for $name {
            fn clone(&self) -> Self {
                let Self { $($field),+ } = self;
                Self { $($field: Clone::clone($field)),+ }
            }

            fn clone_from(&mut self, from: &Self) {
                let Self { $($field),+ } = from;
                $(Clone::clone_from(&mut self.$field, $field);)+
            }
        }
    };
}
