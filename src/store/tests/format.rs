//! Tests of the stored form of rows.

use super::*;

/// Compares the encoded rows with the bytes in `golden.txt`. The test fails when a change to the model has changed the
/// stored form. Released lines must never change; a new kind of row adds lines at the end.
#[test]
fn golden_bytes() {
    let rows = [every_form(), every_setting(), every_subscription(), vec![instance("s", 1, 1.0).removal()]].concat();
    let hex = |row: &Row| {
        let mut bytes = Vec::new();
        codec::push(&mut bytes, row).unwrap();
        bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    };
    let lines: String = rows.iter().map(|row| hex(row) + "\n").collect();
    assert_eq!(lines, include_str!("golden.txt"));
}

#[test]
fn the_key_of_a_row_can_be_read_without_the_row() {
    for row in [every_form(), every_setting(), every_subscription()].concat() {
        let (mut put, mut removal) = (Vec::new(), Vec::new());
        codec::push(&mut put, &row).unwrap();
        codec::push(&mut removal, &row.removal()).unwrap();
        let key = |bytes| codec::split(bytes).next().unwrap().unwrap().key.to_vec();
        assert_eq!(key(&put), codec::encode(&row.key()).unwrap());
        assert_eq!(key(&removal), key(&put));
    }
}

#[test]
fn rows_for_other_nodes_come_back_and_damage_shows() {
    let rows = [every_form(), every_setting()].concat();
    let bytes = codec::pack(&rows).unwrap();
    assert_eq!(codec::unpack(&bytes).unwrap(), rows);
    assert_eq!(codec::unpack(&codec::pack(&[]).unwrap()).unwrap(), []);
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 4;
        assert!(codec::unpack(&damaged).is_err(), "byte {at}");
        assert!(codec::unpack(&bytes[..at]).is_err(), "the first {at} bytes");
    }
}

#[test]
fn no_bytes_make_it_panic() {
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..20_000 {
        let bytes: Vec<u8> = (0..random.usize(..60)).map(|_| random.u8(..)).collect();
        let _ = codec::read(&bytes, &mut Vec::new());
        let mut framed = (bytes.len() as u32).to_be_bytes().to_vec();
        framed.extend(bytes);
        let _ = codec::read(&framed, &mut Vec::new());
    }
}

#[test]
fn a_decoder_that_copies_recent_instances_gives_the_stored_rows() {
    use crate::model::fact::{Stamp, Version};
    let mut rows = Vec::new();
    for (time_us, node, mark) in
        [(0, 0, 0), (1, 300, 1), (u64::MAX, u32::MAX, 1 << 31), (1 << 50, 70_000, 1 << 31), (0, 0, 0)]
    {
        for mut row in [every_form(), every_setting(), every_subscription()].concat() {
            if let Row::Instance(_, Some(instance)) = &mut row {
                Arc::make_mut(instance).version = Version { stamp: Stamp { time_us, node }, mark };
            }
            rows.extend([row.clone(), row.removal(), row]);
        }
    }
    let mut decoder = codec::Decoder::new();
    for row in rows {
        let mut bytes = Vec::new();
        codec::push(&mut bytes, &row).unwrap();
        let mut decode = |bytes: &[u8]| decoder.decode(codec::split(bytes).next().unwrap().unwrap()).map(Row::from);
        assert_eq!(codec::encode(&decode(&bytes).unwrap()).unwrap(), codec::encode(&row).unwrap());

        let length = u32::from_be_bytes(bytes[..4].try_into().unwrap());
        bytes[..4].copy_from_slice(&(length + 1).to_be_bytes());
        bytes.push(0);
        assert!(decode(&bytes).is_err(), "a byte after {row:?}");
    }
}
