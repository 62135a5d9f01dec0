//! The solver proves the specifications of the split, and refuses each of them without one of its rules.

use slotproof::lab::solver::Solver;
use slotproof_model::check::spec::Part;

#[test]
fn the_manual_has_each_theorem_and_assumption() {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/design/split.md")).unwrap();
    for part in Part::of_split() {
        for words in part.theorems().chain(part.assumptions()) {
            assert!(page.to_lowercase().contains(words), "docs/design/split.md lacks: {words}");
        }
    }
}

#[test]
#[ignore = "needs z3"]
fn the_invariants_are_inductive() {
    let z3 = Solver::new("z3").unwrap();
    assert_eq!(Vec::from_iter(Part::of_split().iter().map(|part| z3.prove(part))), [Ok(32), Ok(18)]);
}

#[test]
#[ignore = "long: 20 s, needs z3"]
fn the_induction_fails_without_each_rule() {
    let (z3, parts) = (Solver::new("z3").unwrap(), Part::of_split());
    for (part, right, wrong) in [
        (0, "has(n, k) and not frozen(n, k)\ndefine", "has(n, k)\ndefine"),
        (0, "(sole(n) or lacks(n, k))\n\n", "(sole(n) or some p: home(n, p))\n\n"),
        (0, "require guest(n, m) and not has(n, k)", "require not has(n, k)"),
        (0, " and not passed(n, m, b)", ""),
        (0, "(sole(n) or home(n, m))\n    require", "(sole(n) or some p: home(n, p))\n    require"),
        (0, "require all k: not has(n, k)", ""),
        (0, "is_home(m, b) and not seen(n, m, b)", "is_home(m, b)"),
        (0, "is_keys(m, b) and not seen(n, m, b)", "is_keys(m, b)"),
        (0, "require not busy(n)\n", "\n"),
        (0, "require open(n, b) and accepts", "require accepts"),
        (0, "require open(n, b) and refuses(m, n, b)", "require open(n, b)"),
        (1, "present(n, m, c) and earlier(n, m, c)", "present(n, m, c)"),
        (1, "require not founding(n)\n", "\n"),
        (1, "vacant(m, n, b, c) and sent(n, b)\n", "vacant(m, n, b, c)\n"),
        (1, "set role(n) := false, sent(n, c) := c = b", "set role(n) := false"),
    ] {
        let part = &parts[part];
        assert_eq!(part.text().matches(right).count(), 1, "{right}");
        let why = z3.prove(&part.with_text(&part.text().replace(right, wrong)).unwrap()).unwrap_err();
        assert!(why.contains("` breaks `"), "{right}: {why}");
    }
}
