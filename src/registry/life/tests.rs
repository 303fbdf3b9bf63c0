use super::Life::{Dead, Heard, Held, Silent, Unknown};
use super::*;

#[test]
fn each_kind_of_client_is_judged_by_its_silence() {
    let timeouts = Timeouts { healthy_ms: 15, listed_ms: 30, cut_off_ms: 180, quiet_ms: 5 };
    let beating = Signs { heard_ms: 100, silent_from_ms: 100, longest_excuse_ms: 165, ..Signs::default() };
    let connected = Signs { member: Some(2), ..beating };
    let cut_at = |since_ms, signs| Signs { cut_since_ms: Some(since_ms), ..signs };
    let times = [115, 116, 130, 131, 280, 281];
    let cases = [
        ("beating", beating, [Heard, Silent, Silent, Dead, Dead, Dead]),
        ("disconnected", connected, [Heard, Silent, Silent, Dead, Dead, Dead]),
        ("held", Signs { is_held: true, ..connected }, [Held; 6]),
        ("held in a cut", cut_at(100, Signs { is_held: true, ..connected }), [Held; 6]),
        ("shared", Signs { is_shared: true, ..connected }, [Heard, Unknown, Unknown, Unknown, Unknown, Unknown]),
        ("in a short quiet", Signs { quiet_ms: Some(4), ..beating }, [Heard, Silent, Silent, Dead, Dead, Dead]),
        ("isolated", Signs { quiet_ms: Some(5), ..beating }, [Heard, Unknown, Unknown, Unknown, Unknown, Dead]),
        ("after an isolation", Signs { isolated_until_ms: 115, ..beating }, [Heard, Heard, Heard, Silent, Dead, Dead]),
        ("after many", Signs { isolated_until_ms: 279, ..beating }, [Heard, Heard, Heard, Heard, Heard, Silent]),
        ("after a pause", Signs { silent_from_ms: 115, ..beating }, [Heard, Heard, Heard, Silent, Dead, Dead]),
        ("heard before a cut", cut_at(100, beating), [Heard, Unknown, Unknown, Unknown, Unknown, Dead]),
        ("heard in a cut", cut_at(99, beating), [Heard, Silent, Silent, Dead, Dead, Dead]),
        ("disconnected in a cut", cut_at(99, connected), [Heard, Unknown, Unknown, Unknown, Unknown, Dead]),
    ];
    for (name, signs, expected) in cases {
        assert_eq!(times.map(|now_ms| life(&signs, Case::Timer(timeouts), now_ms)), expected, "{name}");
    }
    assert_eq!(life(&beating, Case::Timer(Timeouts::of_health(15)), u64::MAX), Silent);
    assert_eq!(life(&beating, Case::Timer(Timeouts { listed_ms: 5, ..timeouts }), 106), Dead);
}

#[test]
fn each_case_has_its_own_beginning_and_timeout() {
    // The connection was last heard at 100 s. The node has recorded heartbeats for it until 105 s.
    let orphan = Signs { member: Some(2), timeout_ms: 40_000, silent_from_ms: 105_000, ..Signs::default() };
    let held = Signs { is_held: true, ..orphan };
    let excused = Signs { excused_ms: 110_000, ..held };
    let was_isolated = Signs { isolated_until_ms: 120_000, longest_excuse_ms: 300_000, ..held };
    let silent = |rhythm, is_port_lost, reading_since_ms| Case::SilentConnection {
        heard_ms: 100_000,
        reading_since_ms,
        rhythm,
        is_port_lost,
    };
    let cases = [
        ("a silent connection with a lost port", held, silent(Rhythm::Quick, true, 0), 115_001),
        ("a silent connection behind NAT", held, silent(Rhythm::Quick, false, 0), 125_001),
        ("a silent connection of a slow library", held, silent(Rhythm::Slow, true, 0), 125_001),
        ("a silent connection that the node has ended", orphan, silent(Rhythm::Slow, true, 0), 125_001),
        ("a silent connection after a stall", held, silent(Rhythm::Quick, true, 108_000), 123_001),
        ("a silent connection that could not be heard", excused, silent(Rhythm::Quick, true, 0), 150_001),
        ("a silent connection after an isolation", was_isolated, silent(Rhythm::Quick, true, 0), 160_001),
        ("a silent port", orphan, Case::SilentPort { since_ms: 120_000 }, 150_000),
        ("a silent port whose client was heard since", orphan, Case::SilentPort { since_ms: 90_000 }, 135_000),
        ("a rival", Signs { member: None, timeout_ms: 15_000, ..orphan }, Case::Rival, 119_000),
    ];
    for (name, signs, case, due_ms) in cases {
        assert_eq!(signs.due_ms(case), due_ms, "{name}");
        assert_eq!([due_ms - 1, due_ms].map(|now_ms| life(&signs, case, now_ms)), [Heard, Silent], "{name}");
    }
}

#[test]
fn a_refusal_just_after_the_start_needs_a_second_signal() {
    let early = Refusal { run_ms: 9_999, is_local: false, has_second_signal: false, is_restored: true, closed_ms: 0 };
    let late = Refusal { run_ms: 10_000, ..early };
    let cases = [
        (early, Proof::Nothing),
        (Refusal { is_restored: false, ..early }, Proof::Nothing),
        (late, Proof::ClosedPort),
        (Refusal { is_local: true, ..early }, Proof::ClosedPort),
        (Refusal { has_second_signal: true, ..early }, Proof::ClosedPort),
        (Refusal { closed_ms: 2_999, ..late }, Proof::ClosedPort),
        (Refusal { closed_ms: 3_000, ..late }, Proof::EndedProcess),
        (Refusal { is_restored: false, ..late }, Proof::EndedProcess),
    ];
    for (refusal, proof) in cases {
        assert_eq!(refusal.proof(), proof, "{refusal:?}");
    }
}
