package console

import "net/http"

// assets returns a handler that serves the front end.
func assets() http.Handler { return http.NotFoundHandler() }
