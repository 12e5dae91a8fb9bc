package host

import "github.com/gregorhq/gregor/connect"

// SlotUsers is what the worker knows about who uses a connector's replication slot.
type SlotUsers struct {
	// Namesakes has the stored configurations, by connector, whose slot and database have the same names. Their servers may be
	// others. The connector itself can be among them.
	Namesakes map[string]connect.Config
	// Position returns the latest position that the connector has stored for a source partition, or nil.
	Position func(source map[string]any) (map[string]any, error)
}
