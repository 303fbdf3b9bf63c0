use super::table::{self, Line, Step};
use super::{Cost, Row};
use crate::model::pattern::matches;

/// Panics unless the table times or omits everything that is `offered`, and each omission that `concerns` it is needed.
pub(crate) fn assert_coverage(offered: &[String], concerns: fn(&str) -> bool) {
    let (mut timed, mut omitted) = (Vec::new(), Vec::new());
    for line in table::read().unwrap() {
        match line {
            Line::Time(operation) => timed.extend(operation.steps.iter().map(|step| Step::parse(step).unwrap().name())),
            Line::Omit(what) => {
                let (methods, path) = what.split_once(' ').unwrap();
                omitted.extend(methods.split(',').map(|method| format!("{method} {path}")));
            }
            Line::Set(..) | Line::Define(..) | Line::Prepare(_) => {}
        }
    }
    // The name of a timed command may end with its first argument.
    let is_timed = |name: &String| timed.iter().any(|one| one == name || one.starts_with(&format!("{name} ")));
    let missing = offered.iter().filter(|name| !is_timed(name) && !omitted.iter().any(|one| matches(one, name)));
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0], "add these to src/measure/bench/operations/table.txt");
    omitted.retain(|one| concerns(one) && !offered.iter().any(|name| matches(one, name) && !is_timed(name)));
    assert_eq!(omitted, [""; 0], "these lines of table.txt omit nothing");
}

#[test]
fn only_a_cost_that_outgrows_its_answer_is_named() {
    let cost = |ms, bytes| Cost { ms, first_ms: ms, bytes };
    let grows = |large| Row { interface: "", operation: String::new(), small: cost(1.0, 1_000), large }.grows();
    assert_eq!([cost(4.0, 1_100), cost(3.2, 1_000), cost(90.0, 90_000)].map(grows), [true, false, false]);
}
