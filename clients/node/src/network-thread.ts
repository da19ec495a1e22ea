// The entry point of the thread that serves the connections of all workers in the process.
import { type MessagePort, parentPort } from 'node:worker_threads';
import { relay, type RelayOptions } from './relay';

parentPort?.on('message', ([port, options]: [MessagePort, RelayOptions]) => relay(port, options));
parentPort?.postMessage('ready');
