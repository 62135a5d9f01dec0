//! Keys as applications write them.

/// A mix has so many keys that the processor cannot learn their order.
const KEYS: usize = 16_384;

pub(crate) const MIXES: [&str; 6] = ["user", "cart", "queue", "uuid", "utf8", "all"];

/// Returns the keys of the mix at this position of [`MIXES`].
pub(crate) fn mix(kind: usize) -> Vec<Vec<u8>> {
    let mut random = Random(1);
    let last = MIXES.len() - 1;
    (0..KEYS)
        .map(|_| key(if kind == last { random.below(last) } else { kind }, &mut random).into_bytes())
        .collect()
}

fn key(kind: usize, random: &mut Random) -> String {
    let digits = 3 + random.below(6) as u32;
    let number = random.below(10usize.pow(digits));
    match MIXES[kind] {
        "user" => format!("user:{number}"),
        "cart" => {
            format!("{{user:{number}}}:{}", random.pick(&["cart", "profile", "orders", "notifications"]))
        }
        "queue" => {
            format!("bull:{{{}}}:{number}", random.pick(&["queue", "sms", "mail", "thumbnails", "webhooks"]))
        }
        "uuid" => {
            let [a, b, c, d, e, f, g, h] = [(); 8].map(|()| format!("{:04x}", random.below(1 << 16)));
            format!("{}{a}{b}-{c}-{d}-{e}-{f}{g}{h}", random.pick(&["", "job:", "session:"]))
        }
        _ => {
            format!("{}:{number}", random.pick(&["größe", "用户", "пользователь", "注文履歴", "café:crème"]))
        }
    }
}

/// A linear congruential generator, so that each run has the same keys.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % end
    }

    fn pick(&mut self, words: &[&'static str]) -> &'static str {
        words[self.below(words.len())]
    }
}
