//! Runs quickcheck so that a failure can be repeated.

/// Makes a test of each function, like the macro of quickcheck. Each run tries the same inputs,
/// unless `SLOTPROOF_SEED` names another seed.
macro_rules! seeded {
    ($($(#[$meta:meta])* fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty $body:block)*) => {$(
        #[test]
        $(#[$meta])*
        fn $name() {
            fn property($($argument: $type),*) -> $result $body
            let seed = std::env::var("SLOTPROOF_SEED").map_or(1, |text| text.parse().expect("a number"));
            eprintln!("SLOTPROOF_SEED={seed}");
            let inputs = quickcheck::Gen::from_size_and_seed(100, seed);
            quickcheck::QuickCheck::new().rng(inputs).quickcheck(property as fn($($type),*) -> $result);
        }
    )*};
}
pub(crate) use seeded as quickcheck;
