"""The benchmark: starts servers, runs the generators of ../load against them, and prints tables."""
