//! Tests of positions in sorted sets, and of searches for them.

use crate::corrections::shorten_scores;
use crate::support::{Dice, TestServer, play};

/// Requests with their replies, in this order on an empty server.
const SCRIPT: &str = r#"
GEOADD sicily 13.361389 38.115556 Palermo 15.087269 37.502669 Catania -> :2
GEOADD sicily 13.361389 38.115556 Palermo -> :0
GEOADD sicily NX CH 13.5 38.1 Palermo 17.241510 38.788135 edge -> :1
GEOADD sicily XX CH 17.25 38.788135 edge 0 0 none -> :1
GEOADD sicily XX NX 1 2 a -> -ERR syntax error
GEOADD sicily 1 2 -> -ERR wrong number of arguments for 'geoadd' command
GEOADD sicily CH CH CH -> -ERR syntax error
GEOADD sicily 1 2 a 3 4 -> -ERR syntax error
GEOADD sicily 1 x a -> -ERR value is not a valid float
GEOADD sicily 181 85.06 a -> -ERR invalid longitude,latitude pair 181.000000,85.060000
GEOADD sicily 1e20 0 a -> -ERR invalid longitude,latitude pair 100000000000000000000.000000,0.000000
GEOADD text 200 0 a -> -ERR invalid longitude,latitude pair 200.000000,0.000000
ZRANGE sicily 0 -1 WITHSCORES -> ["Palermo", "3479099956230698", "Catania", "3479447370796909", "edge", "3481342683779590"]
TYPE sicily -> +zset
GEOPOS sicily Palermo none Catania -> [["13.36138933897018433", "38.11555639549629859"], (nil), ["15.08726745843887329", "37.50266842333162032"]]
GEOPOS sicily -> []
GEOPOS none a -> [(nil)]
GEOHASH sicily Palermo none Catania -> ["sqc8b49rny0", (nil), "sqdtr74hyu0"]
GEOHASH none a b -> [(nil), (nil)]
GEODIST sicily Palermo Catania -> "166274.1516"
GEODIST sicily Palermo Catania km -> "166.2742"
GEODIST sicily Palermo Catania MI -> "103.3182"
GEODIST sicily Palermo Catania ft -> "545518.8700"
GEODIST sicily Palermo Palermo -> "0.0000"
GEODIST sicily Palermo none -> (nil)
GEODIST none a b -> (nil)
GEODIST sicily Palermo Catania cm -> -ERR unsupported unit provided. please use M, KM, FT, MI
GEODIST sicily Palermo Catania km x -> -ERR syntax error
GEORADIUS sicily 15 37 200 km -> ["Palermo", "Catania"]
GEORADIUS sicily 15 37 200 km DESC -> ["Palermo", "Catania"]
GEORADIUS sicily 15 37 200 km WITHDIST WITHHASH WITHCOORD ASC -> [["Catania", "56.4413", :3479447370796909, ["15.08726745843887329", "37.50266842333162032"]], ["Palermo", "190.4424", :3479099956230698, ["13.36138933897018433", "38.11555639549629859"]]]
GEORADIUS sicily 15 37 1 km -> []
GEORADIUS sicily 15 37 300 km COUNT 1 -> ["Catania"]
GEORADIUS sicily 15 37 300 km COUNT 2 DESC -> ["edge", "Palermo"]
GEORADIUS sicily 15 37 300 km COUNT 1 ANY -> ["Palermo"]
GEORADIUS sicily 15 37 300 km ANY -> -ERR the ANY argument requires COUNT argument
GEORADIUS sicily 15 37 300 km COUNT 0 -> -ERR COUNT must be > 0
GEORADIUS sicily 15 37 300 km COUNT x -> -ERR value is not an integer or out of range
GEORADIUS sicily 15 37 300 km COUNT -> -ERR syntax error
GEORADIUS sicily 15 37 -1 km -> -ERR radius cannot be negative
GEORADIUS sicily 15 37 x km -> -ERR need numeric radius
GEORADIUS sicily 15 37 1 inch -> -ERR unsupported unit provided. please use M, KM, FT, MI
GEORADIUS sicily 15 95 1 km -> -ERR invalid longitude,latitude pair 15.000000,95.000000
GEORADIUS sicily 15 37 200 km STORE near WITHDIST -> -ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options
GEORADIUS sicily 15 37 200 km STORE near -> :2
ZRANGE near 0 -1 WITHSCORES -> ["Palermo", "3479099956230698", "Catania", "3479447370796909"]
GEORADIUS sicily 15 37 200 km STORE near STOREDIST far COUNT 1 -> :1
ZRANGE far 0 -1 WITHSCORES -> ["Catania", "56.441257870158204"]
GEORADIUS sicily 0 0 1 m STORE near -> :0
EXISTS near -> :0
GEORADIUS none 0 0 1 m STORE far -> :0
EXISTS far -> :0
GEORADIUS_RO sicily 15 37 200 km COUNT 1 -> ["Catania"]
GEORADIUS_RO sicily 15 37 200 km STORE near -> -ERR syntax error
GEORADIUSBYMEMBER sicily Palermo 200 km -> ["Palermo", "Catania"]
GEORADIUSBYMEMBER sicily none 200 km -> -ERR could not decode requested zset member
GEORADIUSBYMEMBER none none x y -> []
GEORADIUSBYMEMBER none none x y STORE near -> :0
GEORADIUSBYMEMBER none none x y z -> -ERR syntax error
GEORADIUSBYMEMBER_RO sicily Catania 0 m WITHDIST -> [["Catania", "0.0000"]]
GEOSEARCH sicily FROMLONLAT 15 37 BYBOX 400 400 km ASC WITHDIST -> [["Catania", "56.4413"], ["Palermo", "190.4424"], ["edge", "280.2649"]]
GEOSEARCH sicily FROMMEMBER Catania BYRADIUS 200 km -> ["Palermo", "Catania"]
GEOSEARCH sicily FROMMEMBER Catania FROMMEMBER edge BYRADIUS 200 km BYRADIUS 1 m -> ["edge"]
GEOSEARCH sicily FROMMEMBER Catania FROMLONLAT 15 37 BYRADIUS 200 km -> -ERR syntax error
GEOSEARCH sicily FROMLONLAT 15 37 BYRADIUS 200 km BYBOX 400 400 km -> -ERR syntax error
GEOSEARCH sicily FROMLONLAT 15 37 ASC WITHDIST WITHCOORD -> -ERR exactly one of BYRADIUS and BYBOX can be specified for GEOSEARCH
geosearch sicily BYRADIUS 200 km ASC WITHDIST WITHCOORD -> -ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for geosearch
GEOSEARCH sicily FROMMEMBER none BYRADIUS 200 km -> -ERR could not decode requested zset member
GEOSEARCH none FROMMEMBER none BYRADIUS 200 km -> []
GEOSEARCH none FROMMEMBER none BYRADIUS 200 km ANY -> -ERR the ANY argument requires COUNT argument
GEOSEARCH sicily FROMLONLAT 15 37 BYBOX x 400 km -> -ERR need numeric width
GEOSEARCH sicily FROMLONLAT 15 37 BYBOX 400 x km -> -ERR need numeric height
GEOSEARCH sicily FROMLONLAT 15 37 BYBOX 400 -1 km -> -ERR height or width cannot be negative
GEOSEARCH sicily FROMLONLAT 15 37 BYBOX 400 400 x -> -ERR unsupported unit provided. please use M, KM, FT, MI
GEOSEARCH sicily FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST -> -ERR syntax error
GEOSEARCHSTORE near sicily FROMLONLAT 15 37 BYBOX 400 400 km COUNT 1 STOREDIST -> :1
ZRANGE near 0 -1 WITHSCORES -> ["Catania", "56.441257870158204"]
GEOSEARCHSTORE near sicily FROMLONLAT 15 37 BYBOX 400 400 km WITHCOORD -> -ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options
GEOSEARCHSTORE near sicily FROMLONLAT 15 37 BYBOX 400 400 km STORE far -> -ERR syntax error
GEOSEARCHSTORE near none FROMLONLAT 15 37 BYBOX 400 400 km -> :0
EXISTS near -> :0
ZADD odd -1 negative inf infinite 1e300 large 4503599627370496 behind -> :4
GEOPOS odd negative infinite large behind -> [["180", "85.0511287799999991"], ["-179.99999731779098511", "-85.05112751263942528"], ["-179.99999731779098511", "-85.05112751263942528"], ["-179.99999731779098511", "85.0511287799999991"]]
GEOHASH odd negative infinite large behind -> ["bp05b5048p0", "00bh0hbj200", "00bh0hbj200", "bp05b5048p0"]
GEORADIUS odd 180 85.05112878 1 m -> []
GEOADD poles 180 85.05112878 corner -180 -85.05112878 other -> :2
ZRANGE poles 0 -1 WITHSCORES -> ["other", "0", "corner", "13510798882111488"]
GEOPOS poles corner other -> [["180", "85.0511287799999991"], ["-179.99999731779098511", "-85.05112751263942528"]]
GEOHASH poles corner other -> ["bp05b5048p0", "00bh0hbj200"]
GEODIST poles corner other -> "18919844.5891"
GEOSEARCH poles FROMLONLAT 180 85.05112878 BYRADIUS 1 km -> ["corner"]
GEOSEARCH poles FROMLONLAT 0 0 BYRADIUS inf km -> ["other"]
SET text v -> +OK
GEOADD text 1 2 a -> -WRONGTYPE Operation against a key holding the wrong kind of value
GEOPOS text a -> -WRONGTYPE Operation against a key holding the wrong kind of value
GEODIST text a b -> -WRONGTYPE Operation against a key holding the wrong kind of value
GEOSEARCH text FROMLONLAT 15 x BYBOX 400 400 km -> -WRONGTYPE Operation against a key holding the wrong kind of value
GEORADIUS text 1 2 3 m STORE near -> -WRONGTYPE Operation against a key holding the wrong kind of value
COMMAND GETKEYS GEORADIUS a 1 2 3 m STORE b -> ["a", "b"]
COMMAND GETKEYSANDFLAGS GEORADIUSBYMEMBER a b 3 m ASC STOREDIST c -> [["a", [+RO, +access]], ["c", [+OW, +update]]]
COMMAND GETKEYSANDFLAGS GEOSEARCHSTORE a b FROMMEMBER c BYRADIUS 1 m -> [["a", [+OW, +update]], ["b", [+RO, +access]]]
"#;

#[test]
fn requests_are_answered() {
    // A node writes this score in its shortest form.
    play(&TestServer::start(&[]), &SCRIPT.replace("56.441257870158204", "56.4412578701582"));
}

#[test]
#[ignore = "needs redis-server"]
fn requests_are_answered_as_by_redis() {
    play(&TestServer::start_redis(&[]), SCRIPT);
}

/// Returns a coordinate between `-most` and `most`. Many are equal, and so are many distances.
fn degrees(dice: &mut Dice, most: f64) -> f64 {
    let share = match dice.below(4) {
        0 => dice.of(&[-1.0, -0.5, 0.0, 0.25, 1.0]),
        1 => dice.below(21) as f64 / 10.0 - 1.0,
        _ => dice.below(1 << 30) as f64 / f64::from(1 << 29) - 1.0,
    };
    share * most
}

/// Returns a position.
fn position(dice: &mut Dice) -> String {
    format!("{} {}", degrees(dice, 180.0), degrees(dice, 85.05112878))
}

/// Returns a length of up to 100,000 km.
fn length(dice: &mut Dice) -> f64 {
    dice.below(1000) as f64 * 10f64.powi(dice.below(7) as i32 - 1)
}

/// Returns a random request.
fn request(dice: &mut Dice) -> String {
    let key = dice.of(&["large", "large", "large", "small", "none", "text"]);
    let [member, other] = [0; 2].map(|_| dice.below(if key == "small" { 20 } else { 500 }));
    let unit = dice.of(&["m", "km", "ft", "mi"]);
    let (radius, width, height) = (length(dice), length(dice), length(dice));
    let options = format!(
        "{}{}",
        dice.of(&["", "", " COUNT 1", " COUNT 5", " COUNT 50", " COUNT 5 ANY", " ANY"]),
        dice.of(&["", " ASC", " DESC"])
    );
    let with = dice.of(&["", " WITHDIST", " WITHDIST WITHHASH WITHCOORD", " STORE near", " STOREDIST near"]);
    let centre = match dice.below(3) {
        0 => format!("FROMMEMBER m{member}"),
        _ => format!("FROMLONLAT {}", position(dice)),
    };
    let area = match dice.below(2) {
        0 => format!("BYRADIUS {radius} {unit}"),
        _ => format!("BYBOX {width} {height} {unit}"),
    };
    match dice.below(24) {
        0..4 => format!("GEOADD {key} {} m{member} {} m{other}", position(dice), position(dice)),
        4 => format!("GEOADD {key} CH NX {} m{member}", position(dice)),
        5 => format!("ZADD {key} {}.5e{} m{member}", dice.of(&["1", "-1", "4"]), dice.below(22)),
        6 => format!("ZREM {key} m{member}"),
        7 => format!("GEOPOS {key} m{member} m{other}"),
        8 => format!("GEOHASH {key} m{member} m{other}"),
        9 => format!("GEODIST {key} m{member} m{other} {unit}"),
        10 => format!("GEORADIUS {key} {} {radius} {unit}{options}{with}", position(dice)),
        11 => format!("GEORADIUSBYMEMBER {key} m{member} {radius} {unit}{with}{options}"),
        12..15 => format!("GEOSEARCHSTORE near {key} {centre} {area}{options}"),
        15 => "ZRANGE near 0 -1 WITHSCORES".to_owned(),
        16 => "OBJECT ENCODING near".to_owned(),
        17 => format!("DEL {}", dice.of(&["small", "near", "none"])),
        _ => format!("GEOSEARCH {key} {centre} {area}{options}{with}"),
    }
}

#[test]
#[ignore = "long: 25 s, needs redis-server"]
fn random_requests_are_answered_as_by_redis() {
    for (seed, protocol) in [(1, "2"), (2, "3")] {
        let (ours, redis) = (TestServer::start(&[]), TestServer::start_redis(&[]));
        let (mut a, mut b) = (ours.client(), redis.client());
        for client in [&mut a, &mut b] {
            client.run(&format!("HELLO {protocol}"));
            assert_eq!(client.run("SET text v"), "+OK");
        }
        let (mut dice, mut history) = (Dice(seed), Vec::new());
        for step in 0..20_000 {
            let line = request(&mut dice);
            let [mine, theirs] = [&mut a, &mut b].map(|client| client.run(&line));
            let theirs = if line.starts_with("ZRANGE") { shorten_scores(&theirs) } else { theirs };
            history.push(line);
            let from = history.len().saturating_sub(20);
            assert_eq!(mine, theirs, "seed {seed}, step {step}, after\n{}", history[from..].join("\n"));
        }
    }
}
