//! The settings of the cluster, which a follower stores whenever they have changed.

use crate::segment::SETTINGS_PREFIX;
use crate::{ObjectReader, ObjectWriter, Place, Result, SavedSettings, Segment};
use isotherm_types::{Timestamp, ValueKind};
use std::collections::BTreeMap;

impl SavedSettings {
    /// Writes `settings` for the time after the present end of `segment`; `None` if it has the same. With `rewrites`, their
    /// file is then written again. Blocks the thread.
    pub fn write(
        folder: &Place,
        segment: &Segment,
        settings: &BTreeMap<String, String>,
        rewrites: bool,
    ) -> Result<Option<Self>> {
        let mut writer = ObjectWriter::default();
        for (name, value) in settings {
            writer.push(
                name.as_bytes(),
                Timestamp(1),
                Some(value.as_bytes()),
                ValueKind::String,
                None,
            );
        }
        let (file, mut object) = writer.finish(String::new(), b"", b"");
        if let Some(same) =
            segment.settings.last().filter(|last| last.object.sha256 == object.sha256)
        {
            if rewrites {
                folder.write_object(&same.object.name, file)?;
            }
            return Ok(None);
        }
        object.name = format!("{SETTINGS_PREFIX}{:020}-{:.16}", segment.follows, object.sha256);
        folder.create()?;
        folder.write_object(&object.name, file)?;
        Ok(Some(Self { after: segment.until, object }))
    }

    /// Reads the settings. Blocks the thread.
    pub fn read(&self, folder: &Place) -> Result<BTreeMap<String, String>> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        ObjectReader::new(&self.object, folder.read_object(&self.object)?)?
            .map(|row| row.map(|row| (text(&row.key), text(&row.value.unwrap_or_default()))))
            .collect()
    }
}
