// This directory tests package streams through its public API: with a driver, against Java's recordings, and on nodes. It has no
// other code. The tests share their topologies and helpers, and read their files from streams/testdata.
package streams_test
