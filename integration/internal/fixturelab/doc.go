// Package fixturelab loads the SQL of package fixture into a lab's servers, and checks that it survives.
package fixturelab
