// Package security tests what strangers can read and do, and who can log in.
package security
