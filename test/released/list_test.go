package released

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "add new entries to the lists")

// keep compares the entries that the code has now with a committed list. With -update, it adds the new entries to the
// list, but it never removes one. If holds is not nil, it decides about listed entries that are not among the found ones.
func keep(t *testing.T, file string, found []string, holds func(entry string) bool) {
	t.Helper()
	listed := readLines(t, file)
	gone, added := without(listed, found), without(found, listed)
	if holds != nil {
		gone = slices.DeleteFunc(gone, holds)
	}
	if len(gone) > 0 {
		t.Errorf("programs may rely on these entries of %s, so bring them back. If users gain by the change, remove them from "+
			"the list, and give the upgrade step in the changelog:\n\t%s", file, strings.Join(gone, "\n\t"))
	}
	if len(added) > 0 && *update {
		writeLines(t, file, append(listed, added...))
	} else if len(added) > 0 {
		t.Errorf("%s lacks these new entries; run \"make generate\" and commit the file:\n\t%s", file, strings.Join(added, "\n\t"))
	}
}

// without returns the distinct elements of a that are not in b, sorted.
func without(a, b []string) []string {
	b = slices.Sorted(slices.Values(b))
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(a))), func(entry string) bool {
		_, found := slices.BinarySearch(b, entry)
		return found
	})
}

func readLines(t *testing.T, file string) []string {
	t.Helper()
	return strings.FieldsFunc(string(must(os.ReadFile(file))(t)), func(r rune) bool { return r == '\n' })
}

func writeLines(t *testing.T, file string, lines []string) {
	t.Helper()
	check(t, os.WriteFile(file, []byte(strings.Join(slices.Sorted(slices.Values(lines)), "\n")+"\n"), 0o644))
}
