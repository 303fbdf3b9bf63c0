// The library that compares texts. The script `build.mjs` turns this file into `parsers.min.js`, whose name is a released route.
export { diffArrays } from "diff";
