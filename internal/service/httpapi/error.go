package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// Error is an error that is returned to clients. The first three digits of the code are the HTTP status.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// NewError returns an error with a code and a message.
func NewError(code int, message string) *Error { return &Error{code, message} }

// Errorf is NewError with a formatted message.
func Errorf(code int, format string, args ...any) *Error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Status returns the HTTP status. A code that begins with no error status counts as an internal error.
func (e *Error) Status() int {
	status := e.Code
	for status > 999 {
		status /= 10
	}
	if status < http.StatusBadRequest {
		return http.StatusInternalServerError
	}
	return status
}

// Write sends the error as the whole response.
func (e *Error) Write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Status())
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(e)
}
