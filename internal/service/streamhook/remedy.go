package streamhook

// A message of package streams says what is wrong, and often what a Go programmer can do about it. A user of SQL has other remedies,
// so the two stay apart: an error has its remedy in an Advised, and a log line has it in the attribute RemedyKey.

import "strings"

// RemedyKey is the attribute of a log line that says what to do in a Go application.
const RemedyKey = "remedy"

// Advised is an error with a remedy for a Go application.
type Advised struct {
	Problem error
	Remedy  string
}

// Advise adds a remedy to an error.
func Advise(problem error, remedy string) error { return &Advised{problem, remedy} }

func (e *Advised) Error() string { return e.Problem.Error() + "; " + e.Remedy }
func (e *Advised) Unwrap() error { return e.Problem }

// OwnRemedy returns the end of an error's text that is a remedy, if the error has one of the types of package streams. Otherwise it
// returns "".
var OwnRemedy = func(error) string { return "" }

// Problem returns the text of an error without the library's name, and without its remedy and those of the errors that it wraps.
func Problem(err error) string {
	if advised, ok := err.(*Advised); ok {
		return Problem(advised.Problem)
	}
	var causes []error
	switch wrapper := err.(type) {
	case interface{ Unwrap() error }:
		causes = append(causes, wrapper.Unwrap())
	case interface{ Unwrap() []error }:
		causes = wrapper.Unwrap()
	}
	text := strings.TrimSuffix(err.Error(), OwnRemedy(err))
	for _, cause := range causes {
		if cause != nil {
			text = strings.Replace(text, cause.Error(), Problem(cause), 1)
		}
	}
	return strings.TrimPrefix(text, "streams: ")
}
