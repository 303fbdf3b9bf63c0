// make_list.py generated this list of the items that are new in release b7c709f. Don't edit it.
item!(fn f() -> config::flags::Part { config::flags::Part::Instructions });
item!(fn f(a: &config::flags::UserCommand) -> *const impl Sized { match a { config::flags::UserCommand::Try { 0: b, .. } => b as *const _, _ => loop {} } });
use nacre::guide::directories as _;
use nacre::guide::helm as _;
use nacre::guide::promises as _;
item!(fn f(a: Option<Vec<u64>>) -> registry::PulseResult { registry::PulseResult::Awaiting(a) });
