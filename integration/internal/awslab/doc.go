// Package awslab launches clusters from user data in the lab's AWS.
package awslab
