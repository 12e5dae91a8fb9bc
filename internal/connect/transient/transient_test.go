package transient

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, test := range []struct {
		after, date string
		want        time.Duration
	}{
		{"", "", 0}, {"soon", "", 0}, {"-5", "", 0}, {"NaN", "", 0},
		{"20", "", 20 * time.Second},
		{"99999999999999999999", "", longestPause},
		{"Fri, 02 Jan 2026 03:04:25 GMT", "", 20 * time.Second},
		{"Friday, 02-Jan-26 03:04:25 GMT", "", 20 * time.Second},
		{"Fri, 02 Jan 2026 01:00:20 GMT", "Fri, 02 Jan 2026 01:00:00 GMT", 20 * time.Second},
		{"Fri, 02 Jan 2026 01:00:20 GMT", "", 0},
		{"Sat, 02 Jan 2027 01:00:20 GMT", "", longestPause},
	} {
		if got := pause(http.Header{"Retry-After": {test.after}, "Date": {test.date}}, now); got != test.want {
			t.Errorf("%q at %q: got %v, want %v", test.after, test.date, got, test.want)
		}
	}
}

func TestOnlyOutagesAreRetried(t *testing.T) {
	secure, plain, closed := httptest.NewUnstartedServer(nil), httptest.NewServer(nil), httptest.NewServer(nil)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	defer plain.Close()
	closed.Close()
	for url, want := range map[string]bool{secure.URL: false, strings.Replace(plain.URL, "http", "https", 1): false, closed.URL: true} {
		if _, err := http.Get(url); err == nil || Is(Network(err)) != want {
			t.Errorf("%s: got %v; want a retry: %t", url, err, want)
		}
	}
}
