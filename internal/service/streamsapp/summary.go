// Package streamsapp describes stream applications, in Go and in Java, from what they leave in the cluster.
package streamsapp

// Summary says which topics an application uses. Its lists are sorted.
type Summary struct {
	Name     string // the application's id, which is also its group
	Language string // Go or Java; empty if it has stopped, and has left nothing that tells
	// Inputs include the topics of global tables. Outputs and DeadLetters have what the application declares, which may be nothing.
	Inputs, Outputs, DeadLetters []string
	// Internal lists the topics that belong to the application, such as changelogs and repartition topics.
	Internal []string
}
