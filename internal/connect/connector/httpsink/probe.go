package httpsink

import (
	"context"
	"net/http"
	"net/url"

	"github.com/gregorhq/gregor/connect"
)

// prober returns connect.Plugin.Probe. It sends nothing to the URL's path, because a webhook may act on any request.
func prober(settingsOf func(connect.Config) settings) func(context.Context, connect.Config) (string, error) {
	return func(ctx context.Context, config connect.Config) (string, error) {
		s := settingsOf(config)
		address, err := url.Parse(s.url)
		if err != nil {
			return "", err
		}
		client := newClient(ctx, s)
		defer client.CloseIdleConnections()
		checked := "the server at " + address.Host + " answers"
		if s.login != nil {
			if _, err := s.login.token(ctx); err != nil {
				return "", err
			}
			checked += ", and the OAuth provider issues a token"
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodOptions, address.Scheme+"://"+address.Host, nil)
		if err != nil {
			return "", err
		}
		request.URL.Opaque = "*" // the server as a whole; see RFC 9110, section 9.3.7
		response, err := client.Transport.RoundTrip(request)
		if err != nil {
			return "", err
		}
		return checked + ", but only a record can show whether the server accepts the path and the login", response.Body.Close()
	}
}
