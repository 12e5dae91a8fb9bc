package cli

import (
	"regexp"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestSizeOfMetadataIsCurrent(t *testing.T) {
	t.Parallel()
	node, size := linkSide{apptest.StartConsole(t)}, regexp.MustCompile(`metadata cluster \S+`)
	before := size.FindString(node.want("cluster limits", 0))
	node.want("topic create a b c d e -p 10", 0)
	if after := size.FindString(node.want("cluster limits", 0)); after == before {
		t.Errorf("five topics later, it is still %q", after)
	}
}
