package httpapi

import "net/http"

// IsConditional reports whether a request has If-Match or If-None-Match, even an empty one.
func IsConditional(r *http.Request) bool {
	return r.Header["If-Match"] != nil || r.Header["If-None-Match"] != nil
}

// NoConditions is the message of the routes that write records, but cannot check a condition.
const NoConditions = "this route cannot check If-Match or If-None-Match: use POST /rest/v1/topics/TOPIC/records"
