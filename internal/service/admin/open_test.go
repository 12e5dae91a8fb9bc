package admin

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"
)

// "gregor cluster secure" must not report that a node requires a login just because the node does not answer.
func TestSilentNodeDoesNotCountAsSecure(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	address := silent.Addr().String()
	if open, err := OpenAddresses(ctx, []string{address}); err == nil || !strings.Contains(err.Error(), address) {
		t.Errorf("open addresses %v, error %v; want an error that names %s", open, err, address)
	}
}
