package metadata

import "encoding/json"

// The settings are a config of ArchiveResource, which earlier versions keep without reading it.
const settingsName, settingsKey = "node settings", "values"

// BackedUpSettings returns the broker configs that were set on the nodes of the cluster that was backed up. Only the metadata
// in a backup, and that of a restored cluster, has them; known is false unless the backup has noted them.
func (i *Image) BackedUpSettings() (settings map[string]string, known bool) {
	text, known := i.Config(ArchiveResource, settingsName, settingsKey)
	known = known && json.Unmarshal([]byte(text), &settings) == nil
	return settings, known
}

// BackedUpSettingsRecord returns the record that stores them.
func BackedUpSettingsRecord(settings map[string]string) Record {
	text, _ := json.Marshal(settings) // it has only strings
	return &ConfigRecord{Resource: Resource{ArchiveResource, settingsName}, Key: settingsKey, Value: new(string(text))}
}
