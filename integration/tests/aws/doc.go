// Package aws tests the EC2 inventory and user data against the lab's AWS.
package aws
