//! Deliberate bugs of the consensus, which the simulator must find. Other builds run none of them.

use onebox_service::mutant::mutant;
use raft::{StateRole, eraftpb};

use super::Consensus;
use crate::protocol::peer::RaftMessageKind;

impl Consensus {
    /// Mutants that make this replica count votes and acknowledgements wrongly.
    pub(super) fn apply_vote_mutants(
        &mut self,
        kind: RaftMessageKind,
        message: &mut eraftpb::Message,
    ) {
        use RaftMessageKind::{
            AppendResponse, RequestPreVote, RequestPreVoteResponse, RequestVote,
            RequestVoteResponse,
        };
        if mutant("vote for a candidate with an older log")
            && matches!(kind, RequestVote | RequestPreVote)
        {
            (message.index, message.log_term) = (u64::MAX >> 1, u64::MAX >> 1);
        }
        let is_granted_vote =
            matches!(kind, RequestVoteResponse | RequestPreVoteResponse) && !message.reject;
        let counts_vote_twice = mutant("a vote counted twice") && is_granted_vote;
        let counts_learner = mutant("a learner counted in the quorum")
            && self.membership.learners.contains(&message.from)
            && kind == AppendResponse
            && !message.reject;
        if counts_vote_twice || counts_learner {
            let mut others = self.membership.voters.clone();
            others.retain(|voter| *voter != message.from && *voter != self.id.0);
            for other in others {
                let _ = self.node.step(eraftpb::Message { from: other, ..message.clone() });
            }
        }
    }

    pub(super) fn apply_commit_mutant(&mut self) {
        if mutant("entry of an old term committed by count")
            && self.node.raft.state == StateRole::Leader
        {
            let (counted, _) = self.node.raft.mut_prs().maximal_committed_index();
            self.node.raft.raft_log.commit_to(counted);
        }
    }
}
