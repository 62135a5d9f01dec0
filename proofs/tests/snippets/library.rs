use slotproof_model::{Config, Effects, Input, NoKeys, NodeId, NodeState};

fn main() {
    let config = Config::default();
    let mut node = NodeState::new(NodeId::from_seed(1), &config);
    let mut effects = Effects::new();
    node.step(&config, Input::Start, &NoKeys, &mut effects);
    for effect in effects.0 {
        // Save nodes.conf, send a message, start a timer, answer an operator.
        println!("{effect:?}");
    }
}
