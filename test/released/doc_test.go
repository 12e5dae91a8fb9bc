// Package released guards two promises. Programs that were written for a release keep working: the *.txt files list what
// such programs can rely on, and a test fails if an entry disappears or is not listed yet. "make generate" adds new
// entries, and the script "programs" runs the last release's examples and guides. What a release has stored opens in every later one:
// testdata/data has a data directory for each format.
package released
