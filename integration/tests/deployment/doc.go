// Package deployment tests how a deployment reaches its hosts, and how it survives being interrupted.
package deployment
