//! The code of the first build with persons. build.rs edits it for the other one.

impl Feature for Join {
    fn run(tx: &mut Tx<'_>, JoinRequest { id, email }: JoinRequest) -> Outcome<JoinResponse> {
        tx.record(Joined { id, email });
        Ok(JoinResponse { number: id as u32 })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl onebox::workflow::Workflow for Rest {
    async fn run(
        flow: &onebox::workflow::Flow<'_>,
        _: RestRequest,
    ) -> onebox::workflow::FlowResult<JoinResponse> {
        flow.sleep(onebox::Duration::from_millis(100)).await;
        Ok(JoinResponse::default())
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Joined {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Member { id: self.id, email: self.email, club: self.id % 3 });
    }
}
