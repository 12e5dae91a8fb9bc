package api

import (
	"strconv"
	"testing"
	"time"
)

func TestOldClientsAreBoundedAndExpire(t *testing.T) {
	var o oldClients
	start := time.Unix(1e9, 0)
	for i := range 3 * maxOldClients {
		o.add(clientAPI{id: strconv.Itoa(i)}, "Fetch version 3", start)
		o.add(clientAPI{id: "retries"}, "Fetch version 3", start.Add(time.Second))
	}
	if got := len(o.list(start)); got != maxOldClients {
		t.Errorf("got %d clients, want %d", got, maxOldClients)
	}
	if got := o.list(start.Add(oldClientLifetime)); len(got) != 1 || got[0].ID != "retries" {
		t.Errorf("got %v, want only the client that was refused last", got)
	}
}
