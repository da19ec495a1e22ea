// A job inherits the async context of work(), but concurrent jobs do not share an ORM's state in
// it. Node.js cannot list the values of a context, so each ORM is recognised on its own.
import type { AsyncLocalStorage } from 'node:async_hooks';
import { existsSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

const MIKRO_ORM = '@mikro-orm/core';

/** A transaction or an entity manager in the present async context. */
interface Session {
  readonly identity: object;
  readonly name: string;
  readonly isTransaction: boolean;
  /** Runs `action` in a context that has all other values. */
  leave(action: () => unknown): unknown;
}

type Finder = () => Session | undefined;

interface ClsNamespace {
  get(key: string): { sequelize?: unknown } | null | undefined;
  set(key: string, value: null): void;
  run(action: () => void): void;
}

interface EntityManager {
  name: string;
  isInTransaction(): boolean;
}

interface MikroOrm {
  RequestContext: {
    storage: AsyncLocalStorage<{ map: Map<string, EntityManager> }>;
    create(managers: EntityManager[], action: () => unknown): unknown;
  };
  TransactionContext: { storage: AsyncLocalStorage<{ em: EntityManager } | undefined> };
}

/** The sessions that a job is using. Several workers can inherit the same one. */
const borrowed = new WeakSet<object>();

function sequelizeSession(namespace: ClsNamespace): Session | undefined {
  const transaction = namespace.get('transaction');
  if (!transaction?.sequelize) return undefined;
  return {
    identity: transaction,
    name: 'Sequelize transaction',
    isTransaction: true,
    leave(action) {
      let result: unknown;
      namespace.run(() => {
        namespace.set('transaction', null);
        result = action();
      });
      return result;
    },
  };
}

function mikroOrmSession({ RequestContext, TransactionContext }: MikroOrm): Session | undefined {
  const request = RequestContext.storage.getStore();
  const transaction = TransactionContext.storage.getStore();
  const identity = transaction ?? request;
  if (!identity) return undefined;
  const byName = new Map(request?.map);
  if (transaction) byName.set(transaction.em.name, transaction.em);
  const managers = [...byName.values()];
  return {
    identity,
    name: transaction ? 'MikroORM transaction' : 'MikroORM entity manager',
    isTransaction: managers.some((manager) => manager.isInTransaction()),
    // The forks keep the filters and the schema.
    leave: (action) =>
      RequestContext.create(managers, () => TransactionContext.storage.run(undefined, action)),
  };
}

/**
 * MikroORM 7 is an ES module, which require.cache lacks.
 * It is looked for beside the main module, and in the working directory.
 */
function importedMikroOrms(): unknown[] {
  if (!('mikro-orm-metadata' in globalThis)) return [];
  return [process.argv[1], 'index.js'].flatMap((file): unknown[] => {
    try {
      return [createRequire(existsSync(file) ? realpathSync(file) : resolve(file))(MIKRO_ORM)];
    } catch {
      return []; // it is not installed there
    }
  });
}

/** For the ORMs that the application has loaded. */
function allFinders(): Finder[] {
  const { namespaces } = process as { namespaces?: Record<string, ClsNamespace> };
  const modules = typeof require === 'function' && require.cache || {};
  const required = Object.keys(modules)
    .filter((path) => /@mikro-orm[\\/]core[\\/]index\.js$/.test(path))
    .map((path): unknown => modules[path]?.exports);
  const mikroOrms = [...new Set([...required, ...importedMikroOrms()])] as MikroOrm[];
  return [
    ...Object.values(namespaces ?? {}).map((namespace) => () => sequelizeSession(namespace)),
    ...mikroOrms.map((orm) => () => mikroOrmSession(orm)),
  ];
}

function hasSession(find: Finder): boolean {
  try {
    return find() !== undefined;
  } catch {
    return false; // a destroyed namespace, a mock, or a version with other internals
  }
}

/** Create it in the context of work(), and call run() in a copy of that. */
export class Inheritance {
  readonly #finders: Finder[];
  readonly #warnings = new Set<string>();

  constructor(
    private readonly concurrency: number,
    isShared: boolean,
    private readonly warn: (message: string) => void,
  ) {
    this.#finders = isShared ? [] : allFinders().filter(hasSession);
  }

  run(job: () => unknown): unknown {
    return this.#finders.reduce((inner, find) => () => this.#runWith(find(), inner), job)();
  }

  /** One job at a time may use the session, for example to save an entity that was loaded in it. */
  async #runWith(session: Session | undefined, job: () => unknown): Promise<unknown> {
    if (!session) return job();
    if (this.concurrency > 1 || borrowed.has(session.identity)) {
      this.#warnOnce(`runs concurrent jobs without the ${session.name} of work(); load entities ` +
        'in the handler, or set shareConnections if concurrent jobs can safely share it');
      return session.leave(job);
    }
    if (session.isTransaction) {
      this.#warnOnce(`runs jobs in the ${session.name} of work(), so a rollback undoes finished ` +
        'jobs; call work() outside the transaction, or set shareConnections if this is intended');
    }
    borrowed.add(session.identity);
    try {
      return await job();
    } finally {
      borrowed.delete(session.identity);
    }
  }

  #warnOnce(message: string): void {
    if (!this.#warnings.has(message)) this.warn(message);
    this.#warnings.add(message);
  }
}
