// Package slow tests each long operation while it is throttled, and while it stands still.
package slow
