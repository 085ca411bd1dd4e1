// Package forecast repeats decisions on modelled machines to predict what the agent will do.
package forecast
