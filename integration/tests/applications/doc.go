// Package applications runs real drivers and frameworks against a cluster, configured only by pgrun connect.
//
// Each program in testdata gets connect's output in place of the word SETTINGS. It makes requests until the file
// "stop" exists in its directory, and prints "ok" or the error for each.
package applications
