//! Client quotas.

use super::entry_result;
use crate::cluster::{Cluster, Route, checked};
use crate::failure::Exception;
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, RequestEntryData};
use protocol::client::describe_client_quotas::DescribeClientQuotasRequest;

/// The quotas of one entity. A name of `None` means the default entity.
#[derive(Clone, Debug)]
pub struct Quotas {
    pub entity: Vec<(String, Option<String>)>,
    pub values: Vec<(String, f64)>,
}

impl Cluster {
    pub fn describe_quotas(
        &mut self,
        request: &DescribeClientQuotasRequest<'_>,
    ) -> Result<Vec<Quotas>, Exception> {
        self.call("describeClientQuotas", Route::Any, |connection| {
            let response = connection.call_highest(request)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let entries = response.entries.iter().flatten().map(|entry| Quotas {
                entity: entry
                    .entity
                    .iter()
                    .map(|part| {
                        (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned))
                    })
                    .collect(),
                values: entry.values.iter().map(|value| (value.key.to_string(), value.value)).collect(),
            });
            Ok(entries.collect())
        })
    }

    /// Alters the quotas of one entity.
    pub fn alter_quotas(&mut self, entry: RequestEntryData<'_>) -> Result<(), Exception> {
        let request = AlterClientQuotasRequest { entries: vec![entry], validate_only: false };
        self.call("alterClientQuotas", Route::Controller, |connection| {
            let response = connection.call_highest(&request)?;
            let entry = response.entries.first().ok_or(client::Error::Missing("entity"))?;
            entry_result(entry.error_code, entry.error_message.as_deref())
        })?
    }
}
