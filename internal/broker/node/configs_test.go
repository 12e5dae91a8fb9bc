package node

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// TestOffsetsCanStayForever sets the largest retention that Kafka accepts.
func TestOffsetsCanStayForever(t *testing.T) {
	static := config.Static{"offsets.retention.minutes": "2147483647"}
	if got := groupConfig(config.Layers{Static: static.Layer()}).OffsetsRetention; got < 50*365*24*time.Hour {
		t.Errorf("offsets expire after %v", got)
	}
}
