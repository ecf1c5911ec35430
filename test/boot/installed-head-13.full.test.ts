import { nfsService } from "./installed-head/nfs-service.ts";
import { testInstalledHead } from "./installed-head/scenario.ts";

testInstalledHead(13, nfsService);
