//! StreamsGroupTopologyDescriptionUpdate (key 93), version 0 (KIP-1331).
//!
//! Behaviour
//! - Always rejected, as by a Kafka without a plugin that keeps such descriptions. No member is asked to send one.

use super::{RequestContext, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest as Update, StreamsGroupTopologyDescriptionUpdateResponse as Response,
};

typed_api!("StreamsGroupTopologyDescriptionUpdate", 0..=0, Update, handle; Read Group);

async fn handle(context: RequestContext, request: Update) -> Response {
    let mut response = Response::default().with_error_code(KafkaError::UnsupportedVersion.code());
    if context.node().groups.has_streams_protocol() {
        match context.authorize(Operation::Read, Resource::Group(&request.group_id)) {
            Err(error) => response.error_code = error.code(),
            Ok(()) => {
                response.error_message =
                    Some(text("The broker has no streams group topology description plugin configured."));
            }
        }
    }
    response
}
