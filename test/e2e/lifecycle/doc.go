// Package lifecycle tests what happens to Gregor's state about a topic when people do ordinary things to that topic.
//
// The test is a table. A row is something that holds state, and a column is an event. Each pair has two cells: the event
// happens while the holder runs, or while it is stopped. A cell passes if the result is right or the user is told, and if
// there is no warning when nothing is wrong. All cells run real processes. Run the table, or a part of it:
//
//	make life
//	make life TESTS=TestLife/consume/trimmed/stopped
//
// To add a column, add a function to columns in columns_test.go. It changes the cell's topic, and sets the fate of each
// record that it removes. The rows derive what they expect from those fates, so they need no change.
//
// To add a row, add an entry to rows in life_test.go. For something that reads a topic, implement the interface reader and
// use reads. For a connector that writes to a topic, use writes. For state inside a node, set row.inNode and call
// cell.inNode. Any other function must call cell.happen and then cell.expect.
//
// If a cell cannot apply, give the reason in its row's field "cannot". If the cluster must refuse an event, give the words
// of the refusal in "refuses". A cell that has neither a reason nor a verdict fails.
package lifecycle
