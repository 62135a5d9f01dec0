//! Methods under the names that they had in earlier releases. `docs/server/upgrading.md` lists them.

use stateright::Model;

use super::explore::{Explorable, Explorer, Property};
use super::world::World;
use crate::migrate::Transfer;
use crate::mutation::Mutation;

impl<M: Explorable> Explorer<'_, M> {
    /// The former name of [`Self::property`].
    #[deprecated = "use `property`"]
    pub fn claim(self, claim: Property<M>) -> Self {
        self.property(claim)
    }

    /// The former name of [`Self::properties`].
    #[deprecated = "use `properties`"]
    pub fn claims(self, claims: impl IntoIterator<Item = Property<M>>) -> Self {
        self.properties(claims)
    }
}

impl<M: Model> Property<M> {
    /// The former name of [`Self::eventually_always`].
    #[deprecated = "use `eventually_always`"]
    pub fn settled(
        name: impl Into<String>,
        test: impl Fn(&M, &M::State) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self::eventually_always(name, test)
    }
}

impl World {
    /// The former name of [`Self::all_properties`].
    #[deprecated = "use `all_properties`"]
    pub fn claims(&self) -> Vec<Property<Self>> {
        self.all_properties()
    }
}

impl Transfer {
    /// The former name of [`Self::with_mutation`].
    #[deprecated = "use `with_mutation`"]
    pub fn with_fault(self, fault: Option<Mutation>) -> Self {
        self.with_mutation(fault)
    }
}
