// Sends the reader from a former address to the current one. hooks.py writes the links.
const movedSection = document.getElementById(location.hash.slice(1))?.closest(".moved");
const moved = movedSection ?? document.getElementById("moved-page");
if (moved) location.replace(moved.querySelector("a").href);
