import js from '@eslint/js';
import globals from 'globals';

// The tests run in Node.js and send functions to a browser, so one file may use the globals of both.
export default [js.configs.recommended, { languageOptions: { globals: { ...globals.node, ...globals.browser } } }];
