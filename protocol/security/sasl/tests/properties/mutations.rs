//! Seeded mutations of valid inputs. The tests of `tls` include this file too.

use security::secret::{Secret, SecretRng};

/// Each seed, and `count` inputs that differ from one of them by one to four edits.
pub fn inputs(seeds: &[&[u8]], count: usize) -> Vec<Vec<u8>> {
    let mut rng = SecretRng::new(&Secret::default(), 0);
    let changed = seeds.iter().cycle().take(count).map(|seed| {
        let mut input = seed.to_vec();
        let random = rng.bytes();
        for edit in random.chunks(8).take(1 + usize::from(random[31] % 4)) {
            let place =
                |at: usize, len: usize| usize::from(u16::from_be_bytes([edit[at], edit[at + 1]])) % len;
            let at = place(0, input.len() + 1);
            let from = place(2, seed.len());
            let end = input.len().min(at + 1);
            let (range, new) = match edit[4] % 8 {
                0 | 1 => (at..end, &edit[5..6]),
                2 | 3 => (at..end, &seed[from..=from]),
                4 | 5 => (at..at, &seed[from..seed.len().min(from + usize::from(edit[5] % 16))]),
                6 => (at..end, &[][..]),
                _ => (at..input.len(), &[][..]),
            };
            input.splice(range, new.iter().copied());
        }
        input
    });
    seeds.iter().map(|seed| seed.to_vec()).chain(changed).collect()
}
