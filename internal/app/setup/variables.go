package setup

import (
	"slices"
	"strconv"
	"strings"
)

// Variables are environment variables in the form of os.Environ.
type Variables []string

// Lookup returns the value of a variable, and whether it is set.
func (v Variables) Lookup(name string) (string, bool) {
	for _, variable := range slices.Backward(v) {
		if key, value, _ := strings.Cut(variable, "="); key == name {
			return value, true
		}
	}
	return "", false
}

// Get returns the value of a variable, or "" if it is not set.
func (v Variables) Get(name string) string {
	value, _ := v.Lookup(name)
	return value
}

// inImage reports whether the variables are those of a container with Gregor's image.
func (v Variables) inImage() bool {
	isSet, _ := strconv.ParseBool(v.Get("GREGOR_KAFKA_ENV"))
	return isSet
}
