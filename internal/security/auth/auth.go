// Package auth authenticates clients and authorizes their requests, as Apache Kafka does. It contains:
//
//   - principals, and the user names that are derived from client certificates
//   - private keys and certificates in PEM, PKCS#12 and JKS format
//   - the server side of SCRAM, PLAIN and OAUTHBEARER authentication
//   - ACLs, and an Authorizer that applies them
//
// Callers provide random bytes and the stored credentials. Callers must also limit how many passwords are verified
// concurrently, because each verification takes a few milliseconds of CPU time.
package auth
