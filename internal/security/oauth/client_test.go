package oauth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestClientRefreshesItsToken(t *testing.T) {
	var issued atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if n := issued.Add(1); n <= 2 {
			fmt.Fprintf(w, `{"access_token":"%d","expires_in":3600}`, n)
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer provider.Close()
	c := &Client{TokenURL: provider.URL}
	for i, step := range []struct {
		passed time.Duration
		want   string
	}{{0, "1"}, {30 * time.Minute, "1"}, {20 * time.Minute, "2"}, {50 * time.Minute, "2"}, {20 * time.Minute, ""}} {
		c.refresh, c.expiry = c.refresh.Add(-step.passed), c.expiry.Add(-step.passed)
		if got, err := c.Token(t.Context()); got != step.want || (err != nil) != (got == "") {
			t.Errorf("step %d: got %q, %v, want %q", i, got, err, step.want)
		}
	}
}

func TestClientSendsItsSecretInEachStyle(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, secret, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"jwt":"header=%s form=%s"}`, secret, r.PostFormValue("client_secret"))
	}))
	defer provider.Close()
	for style, want := range map[AuthStyle]string{
		InHeader:        "header=a+b form=",
		EscapedInHeader: "header=a%2Bb form=",
		InForm:          "header= form=a+b",
	} {
		c := &Client{TokenURL: provider.URL, ID: "id", Secret: "a+b", Style: style, TokenField: "jwt"}
		if got, err := c.Token(t.Context()); got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}
