// Package must checks invariants. If an invariant is broken, the check panics, and nothing in the node recovers from
// the panic: a node with corrupt state must stop writing to its disk.
//
// Packages use it for their own invariants only. Invalid input from clients, other nodes or disks leads to an error
// instead.
package must

import "fmt"

// Violation is the panic value for a broken invariant.
type Violation struct{ Message string }

func (v Violation) Error() string { return "invariant broken: " + v.Message }

// Be panics unless condition is true. The message says what is broken, and includes the actual values.
func Be(condition bool, format string, args ...any) {
	if !condition {
		panic(Violation{fmt.Sprintf(format, args...)})
	}
}

// NoError panics if err is not nil. It is for errors that cannot happen.
func NoError(err error, doing string) {
	if err != nil {
		panic(Violation{doing + ": " + err.Error()})
	}
}
