//! The settings of a cluster.

use super::Admin;
use super::meta_calls::Effect;
use crate::ClientError;
use isotherm_net::{Token, User};
use isotherm_proto::internal as pb;

/// A setting of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// Name, such as `read.confirm`.
    pub name: String,
    /// Current value.
    pub value: String,
    /// Value that applies until the setting is changed.
    pub default_value: String,
    /// Description for operators.
    pub help: String,
}

fn setting(s: pb::Setting) -> Setting {
    Setting { name: s.name, value: s.value, default_value: s.default_value, help: s.help }
}

impl Admin<'_> {
    /// Every setting of the cluster.
    pub async fn settings(&self) -> Result<Vec<Setting>, ClientError> {
        self.list_settings(false).await
    }

    /// The settings that differ from their default or were set to it. Any value of `split.hot_cores` has an effect.
    pub async fn explicit_settings(&self) -> Result<Vec<Setting>, ClientError> {
        let request = pb::GetSettingsRequest { name: String::new(), without_users: false };
        let mut settings = self.read_meta().get_settings(request).await?.settings;
        settings.retain(|s| s.is_set_to_default || s.value != s.default_value);
        Ok(settings.into_iter().map(setting).collect())
    }

    /// The settings without users and tokens, of which there can be many thousands.
    pub async fn settings_without_users(&self) -> Result<Vec<Setting>, ClientError> {
        let mut settings = self.list_settings(true).await?;
        // A cluster without the catalog sends them nevertheless.
        settings
            .retain(|s| !s.name.starts_with(User::SETTING) && !s.name.starts_with(Token::SETTING));
        Ok(settings)
    }

    /// The value of one setting, if there is one with this name.
    pub(super) async fn look_up(&self, name: &str) -> Result<Option<String>, ClientError> {
        let request = pb::GetSettingsRequest { name: name.to_owned(), without_users: false };
        let response = self.read_meta().get_settings(request).await?;
        let found = response.settings.into_iter().find(|setting| setting.name == name);
        Ok(found.map(|setting| setting.value))
    }

    async fn list_settings(&self, without_users: bool) -> Result<Vec<Setting>, ClientError> {
        let request = pb::GetSettingsRequest { name: String::new(), without_users };
        let settings = self.read_meta().get_settings(request).await?.settings;
        Ok(settings.into_iter().map(setting).collect())
    }

    /// Changes a setting of the cluster.
    pub async fn set_setting(&self, name: &str, value: &str) -> Result<(), ClientError> {
        let (name, value) = (name.to_owned(), value.to_owned());
        let request = pb::SetSettingRequest { name, value, expected: None };
        self.change_meta(Effect::Repeatable).set_setting(request).await.map(drop)
    }

    /// Changes a setting that has the value `expected`. Fails with [`crate::ErrorKind::Condition`] if it has
    /// another one. Not a stable API.
    #[doc(hidden)]
    pub async fn replace_setting(
        &self,
        name: &str,
        value: &str,
        expected: &str,
    ) -> Result<(), ClientError> {
        let (name, value) = (name.to_owned(), value.to_owned());
        let request = pb::SetSettingRequest { name, value, expected: Some(expected.to_owned()) };
        self.change_meta(Effect::Once).set_setting(request).await.map(drop)
    }
}
