// Package smoke drives each part of the product once from end to end, with real processes and the commands of the manual.
//
// It lets "make test" notice a broken part without compiling that part's own tests. It needs only Go, and links one program:
// the test binary also runs as gregor. Rare cases belong in the tests beside the code.
package smoke
