//! Lets a checker inspect a shard in mid-pass, before the shard applies new metadata.
//!
//! A replica that the metadata removes is gone when the turn ends, so its progress in that turn is only
//! visible here.

use broker::machine::Machine;
use broker::messages::event::Event;
use broker::messages::mesh::Mesh;
use broker::timing::slow::Task;
use broker::timing::trace::{Span, TurnEnd};
use broker::{Effects, Shard};
use metadata::image::Image;
use protocol::{Mono, Now};

/// Called with a shard and the image that it is about to apply.
pub type BeforeImage<'a> = &'a mut dyn FnMut(&Shard, &Image);

pub(super) struct Watched<'a> {
    pub shard: &'a mut Shard,
    pub look: BeforeImage<'a>,
}

impl Machine for Watched<'_> {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if let Event::Mesh { from, message: Mesh::MetadataPublished(published) } = &event
            && self.shard.is_news(*from, published)
        {
            (self.look)(self.shard, &published.image);
        }
        self.shard.handle(now, event, effects);
    }

    fn first_event(&mut self) -> Option<Event> {
        self.shard.first_event()
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        self.shard.tick(now, effects);
    }

    fn step(&mut self, now: Now, effects: &mut Effects) -> Option<Task> {
        self.shard.step(now, effects)
    }

    fn finish(&mut self, now: Now, effects: &mut Effects) {
        self.shard.finish(now, effects);
    }

    fn on_pass_end(&mut self, pass: Span) {
        self.shard.on_pass_end(pass);
    }

    fn on_turn_end(&mut self, turn: &TurnEnd<'_>, effects: &mut Effects) {
        self.shard.on_turn_end(turn, effects);
    }

    fn deadline(&self) -> Mono {
        self.shard.deadline()
    }
}
