package sources_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestMissingAPIDiffersFromAFailure(t *testing.T) {
	t.Parallel()
	_, err := call(dial(t, "", gregortest.Start(t).Addr(), ""), kafka.NoNode, new(kmsg.ControlledShutdownRequest))
	if !errors.Is(err, kafka.UnsupportedVersion) {
		t.Errorf("got %v", err)
	}
}
