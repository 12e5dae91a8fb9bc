package metadata

import "github.com/gregorhq/gregor/internal/protocol/config"

// Some broker configs take effect only if a controller that knows about their effect has stored them; see
// config.NeedsConfirmation. Such a controller stores the value a second time, under ConfirmedResource. That copy is an ordinary
// config record, so older nodes keep it in their snapshots, and backups have it. It holds the value, not a flag, because an
// older controller changes the config and leaves the copy as it is.

// AppliedConfigs returns the dynamic configs that are in effect for a broker id, or for all brokers if broker is "".
func (i *Image) AppliedConfigs(broker string) config.Layer {
	stored := i.Configs(BrokerResource, broker)
	return func(key string) (string, bool) {
		value, ok := stored.Get(key)
		if ok && i.IsDormant(broker, key, value) {
			return config.WhileDormant(key, value)
		}
		return value, ok
	}
}

// IsDormant reports whether a value of a broker's config lacks the confirmation that it needs.
func (i *Image) IsDormant(broker, key, value string) bool {
	if !config.NeedsConfirmation(key) {
		return false
	}
	confirmed, ok := i.Config(ConfirmedResource, broker, key)
	return !ok || confirmed != value
}

// WithConfirmations appends the records that confirm changes of broker configs, or that remove the confirmation with the config.
func WithConfirmations(changes []Record) []Record {
	for _, change := range changes {
		if c, ok := change.(*ConfigRecord); ok && c.Resource.Type == BrokerResource && config.NeedsConfirmation(c.Key) {
			changes = append(changes, &ConfigRecord{Resource: Resource{ConfirmedResource, c.Resource.Name}, Key: c.Key, Value: c.Value})
		}
	}
	return changes
}
