package streams

import (
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/disk"
)

func init() {
	streamhook.Configure = func(config any, s streamhook.Settings) { config.(*Config).hooks = &s }
	streamhook.NewStorePool = func(bytes int64) streamhook.StorePool { return disk.NewShared(bytes) }
	streamhook.RequireRows = func(state any, from time.Time) { state.(interface{ requireRows(time.Time) }).requireRows(from) }
	streamhook.OwnRemedy = func(err error) string {
		if e, ok := err.(interface{ remedy() string }); ok {
			return e.remedy()
		}
		return ""
	}
}

// hooked returns the settings that only SQL has.
func (c Config) hooked() streamhook.Settings {
	if c.hooks == nil {
		return streamhook.Settings{}
	}
	return *c.hooks
}
