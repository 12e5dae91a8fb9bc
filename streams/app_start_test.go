package streams

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The group can assign partitions before kgo.NewClient has returned.
func TestAssignmentSetsClientBeforeNewClientReturns(t *testing.T) {
	a, clients := newSession(&instance{}), make([]*kgo.Client, 2)
	for n := range clients {
		client, err := kgo.NewClient()
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		clients[n] = client
	}
	a.assigned(t.Context(), clients[0], nil)
	if a.client != clients[0] {
		t.Error("the client is not set")
	}
	if a.setClient(clients[1]); a.client != clients[0] {
		t.Error("the client was replaced")
	}
}
