// Package soak checks that the live heap, memory, goroutines and open files level off under a steady load. "make soak" runs it.
//
// Three nodes tier their topics to an S3 server and back up to it, while a connector, a stream application, a steady
// producer and short-lived clients run. Retention and expiry times are a tenth of the run, so the stored state stops
// growing early. Whatever still grows between the second quarter of the run and the last one is a leak.
package soak
