// Package buffers divides a fixed amount of memory among the applications of a process, and among the buffers of each.
//
// Nothing here hands out bytes, and nothing waits for another application. Each application has a [Limit], which follows from what
// the others need, and keeps each of its buffers within a fixed part of that. A full buffer stops what fills it: an input is not
// fetched, a task pauses, or a commit comes early. So no buffer can take the room that another needs to empty it.
//
// A limit yields where keeping it would stop the application or change a result. A broker sends whole batches, so an input
// that has to wait can hold one. A sorter takes all that it needs for the right order. [Share.Update] reports such an excess.
package buffers
