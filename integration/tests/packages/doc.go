// Package packages tests where packages come from, and which versions hosts get.
package packages
