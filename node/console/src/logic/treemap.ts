// Lays out a treemap, as in "Squarified Treemaps" by Bruls, Huizing and van Wijk (2000).

export interface Box {
    left: number;
    top: number;
    width: number;
    height: number;
}

/** Fills a rectangle with nearly square boxes, whose areas are in proportion to the weights. An item without weight gets no box. */
export function treemap<T extends { weight: number }>(items: T[], width: number, height: number): { item: T; box: Box }[] {
    if (width <= 0 || height <= 0) return [];
    const waiting = items.filter((item) => item.weight > 0).sort((a, b) => b.weight - a.weight);
    const tiles: { item: T; box: Box }[] = [];
    let free: Box = { left: 0, top: 0, width, height };
    while (waiting.length > 0) {
        // Each round fills a strip along the shorter side, and adds items to it while that makes its worst box more square.
        const isColumn = free.width >= free.height;
        const [side, depth] = isColumn ? [free.height, free.width] : [free.width, free.height];
        const total = weightOf(waiting);
        const worstRatio = (strip: T[]) => {
            const ratioPerWeight = (side * total) / (depth * weightOf(strip) ** 2);
            return Math.max(...strip.map(({ weight }) => Math.max(weight * ratioPerWeight, 1 / (weight * ratioPerWeight))));
        };
        let count = 1;
        while (count < waiting.length && worstRatio(waiting.slice(0, count + 1)) <= worstRatio(waiting.slice(0, count))) count++;

        const strip = waiting.splice(0, count);
        const thickness = (depth * weightOf(strip)) / total;
        let offset = 0;
        for (const item of strip) {
            const length = (side * item.weight) / weightOf(strip);
            const box = isColumn
                ? { left: free.left, top: free.top + offset, width: thickness, height: length }
                : { left: free.left + offset, top: free.top, width: length, height: thickness };
            tiles.push({ item, box });
            offset += length;
        }
        free = isColumn
            ? { ...free, left: free.left + thickness, width: free.width - thickness }
            : { ...free, top: free.top + thickness, height: free.height - thickness };
    }
    return tiles;
}

const weightOf = (items: { weight: number }[]) => items.reduce((sum, item) => sum + item.weight, 0);
