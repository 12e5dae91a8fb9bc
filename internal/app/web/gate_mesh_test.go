package web

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSidecarIsNotTheOwnMachine(t *testing.T) {
	for to, want := range map[string]bool{"127.0.0.1": true, "192.0.2.7": false} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(to)})
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://"+to+"/v1/topics", nil)
		r.RemoteAddr = "127.0.0.6:40000"
		g := gate{ownMachineOnly: true}
		_, ofConsole := g.apiCaller(httptest.NewRecorder(), r, nil)
		if ofOthers := g.httpClient(httptest.NewRecorder(), r) != nil; ofConsole != want || ofOthers != want {
			t.Errorf("a request to %s is admitted: %t, %t", to, ofConsole, ofOthers)
		}
	}
}
